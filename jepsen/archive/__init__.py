"""Deletes all disks of a cluster under load, restores it from its archive, and checks the result. See jepsen/FAULTS.md.

    rounds -> load (a child process) -> history --+
       +----> reading (after the restore) --------+-> checker
       +----> nodes -> proxy (with --faults) -> SeaweedFS
"""
