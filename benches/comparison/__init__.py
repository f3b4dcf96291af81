"""The systems that are measured, and their loads.

    loads, large_loads, topics, queues, jobs -> the official clients, as child processes
        +- session -> flotilla, kafka, nats: the nodes, as child processes on loopback
"""
