"""Clients register schemas on three nodes, through failovers, recoveries and restores. See jepsen/FAULTS.md.

    schedule -> nodes (of jepsen/teams)
        +-----> clients -> history -> checker
"""
