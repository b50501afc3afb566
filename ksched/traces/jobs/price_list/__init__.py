"""Read a price table: a node table with a row per instance type, and perhaps per capacity type and zone.

``reading.py`` takes these steps: it keeps the rows of an export that apply to the cluster, ``columns.py``
matches the headers, ``unreadable.py`` leaves out faulty rows, and ``machines.py`` reads what the others describe.
"""

from ksched.traces.jobs.price_list.reading import read_prices

__all__ = ["read_prices"]
