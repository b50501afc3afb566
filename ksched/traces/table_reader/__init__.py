"""Read any table of a user: jobs, nodes, usage, calls, signals or prices.

``table_files.py`` turns a file or data frame into rows, ``usual_columns.py`` matches headers to meanings, and
``cells.py`` parses amounts and times.

Where to change what:

- To recognize another word in headers: ``header_words.py``. Another phrase, state or event: ``vocabulary.py``.
  ``usage_headers.py`` has the headers of usage and limits.
- To read another kind of file: ``table_files.py``. ``sheets.py`` chooses a workbook's sheet, and ``batch_logs.py``
  parses accounting logs.
"""
