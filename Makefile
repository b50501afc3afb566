# make quick           before every commit: style, types, import contracts, the tests of what you changed
# make check           everything that must hold for a change to land
# make release-check   the long swarms and sweeps, of which make check runs a sample
# Each sets up its environment by itself.

PYTHON ?= python3
BIN := .venv/bin
DEV := .venv/.dev

.PHONY: quick check release-check reference docs

quick: $(DEV)
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/lint-imports
	$(BIN)/mypy
	$(BIN)/python .ci/touched_tests.py $(SINCE) | xargs -r $(BIN)/pytest -q -n auto --dist loadfile -m "not release"

check:
	.ci/run

release-check:
	.ci/release

# The pages under docs/reference/, after a change to a docstring, an option, a key or a column.
reference: $(DEV)
	$(BIN)/python docs/tools/write_reference.py

docs: $(DEV)
	$(BIN)/mkdocs serve

$(DEV): pyproject.toml constraints.txt
	$(PYTHON) -m venv .venv
	$(BIN)/pip install --quiet -c constraints.txt --editable ".[dev]"
	touch $@
