"""Gives a real Kafka and Flotilla the same generated ACLs and requests, and compares their verdicts.

A verdict has the authorization error of each entry of a response, whether it has another error, its authorized operations, and the names
in a list. Lists are compared without internal and temporary names: see `verdict.UNLISTED`.
"""
