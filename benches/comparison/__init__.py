"""Loads that compare builds and sizes of Flotilla.

    loads, large_loads, topics, queues, jobs -> the official clients, as child processes
        +- session -> flotilla -> cluster: the nodes, on loopback
"""
