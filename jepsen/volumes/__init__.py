"""Clients write to three nodes whose journals have their own directories, while these are emptied, swapped and rolled back.

    schedule -> volumes
        +-----> clients -> history -> checker

One node is damaged at a time. It must refuse to start, unless it got a copy from its last seconds, which it cannot detect. It is
then repaired as docs/sizing.md says. No fault excuses the loss of an acknowledged record. Full disks and power failures are not tested.
"""
