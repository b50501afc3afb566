"""One reader for every YAML and JSON file a user writes: manifests, profiles, experiments, generator settings.

:func:`read_documents` gives plain data that knows where each value stands, :func:`validated` checks them against a
pydantic model. Both say what is wrong with the file, the line, the value as typed and what to write.
"""

from ksched.common.documents.document import (
    Document,
    KeyPath,
    decoded,
    dotted,
    load_documents,
    merge,
    read_document,
    read_documents,
    read_text,
)
from ksched.common.documents.pieces import each_document
from ksched.common.documents.validated import described, replaced_at, validated, wrong_value
from ksched.common.documents.yaml_dialect import dump

__all__ = [
    "Document",
    "KeyPath",
    "decoded",
    "described",
    "dotted",
    "dump",
    "each_document",
    "load_documents",
    "merge",
    "read_document",
    "read_documents",
    "read_text",
    "replaced_at",
    "validated",
    "wrong_value",
]
