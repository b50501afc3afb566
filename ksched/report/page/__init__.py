"""The presentation of a report: sentences, tables and the HTML page."""
