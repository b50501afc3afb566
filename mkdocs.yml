# The documentation site: pip install -c constraints.txt -e ".[docs]" && mkdocs serve
site_name: ksched
site_description: Scheduler research for Kubernetes
use_directory_urls: false  # so that the built pages open from disk
strict: true

theme:
  name: material
  font: false  # nothing is loaded from elsewhere
  features: [navigation.sections, navigation.indexes, navigation.footer, content.code.copy, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: indigo}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: indigo}

extra_css: [site.css]

exclude_docs: |
  /tools/

validation:
  omitted_files: warn
  anchors: warn

plugins:
  - search
  - mkdocs-jupyter:
      include_source: true
      ignore_h1_titles: true

markdown_extensions:
  - admonition
  - attr_list
  - tables
  - toc: {permalink: true, toc_depth: 3}
  - pymdownx.highlight
  - pymdownx.superfences

nav:
  - README.md
  - Guide for researchers:
      - first-study.md
      - installation.md
      - guides/plugins.md
      - guides/importing-traces.md
      - guides/reports.md
      - guides/testbed.md
      - guides/public-traces.md
      - guides/job-policies.md
      - guides/sweeps.md
      - guides/results.md
  - Guide for operators:
      - guides/cluster-history.md
      - guides/operators.md
      - guides/usage-tables.md
      - guides/usage.md
      - guides/capacity.md
      - guides/autoscaling.md
      - guides/explain.md
      - guides/real-cluster.md
  - Evidence:
      - limitations.md
      - conformance.md
      - reference/rules/model-checks.md
      - test-data.md
      - background/statistics.md
      - reference/rules/error-rates.md
      - background/rivals.md
      - background/determinism.md
      - performance.md
  - Reference:
      - Further topics:
          - Policies:
              - tutorial.md
              - guides/plugin-recipes.md
              - guides/gpu-sharing.md
              - guides/gang-scheduling.md
              - guides/quotas.md
              - guides/reinforcement-learning.md
              - guides/papers.md
          - Inputs:
              - guides/run-times.md
              - guides/workflows.md
              - guides/energy.md
              - guides/traffic.md
              - guides/editing-traces.md
              - guides/custom-readers.md
          - Studies:
              - guides/benchmark.md
              - notebooks/step-a-run.ipynb
              - notebooks/draw-your-own-figure.ipynb
          - The cluster:
              - guides/cluster-model.md
              - guides/faults.md
              - guides/containers.md
              - guides/serve.md
      - General:
          - glossary.md
          - reference/commands.md
          - releases.md
      - Python:
          - reference/public-api.md
          - api/experiments.md
          - api/traces.md
          - api/reports.md
          - api/testing.md
          - api/plugin-contract.md
          - api/components.md
      - Policies:
          - reference/plugins.md
          - reference/policy-fragment.md
          - reference/scheduler-configuration.md
          - reference/plugin-errors.md
          - reference/rules/policy-names.md
          - reference/rules/plugin-results.md
          - reference/rules/job-plans.md
          - reference/rules/kueue.md
      - Traces:
          - reference/job-tables.md
          - reference/rules/table-formats.md
          - reference/rules/batch-logs.md
          - reference/rules/price-tables.md
          - reference/rules/history-conversion.md
          - reference/rules/trace-readers.md
          - reference/trace-fields.md
          - reference/rules/workload-definitions.md
          - reference/trace-edits.md
          - reference/rules/replicates.md
          - reference/trace-generator.md
          - reference/trace-format.md
          - reference/rules/input-limits.md
      - Experiments:
          - reference/experiment-file.md
          - reference/rules/defaults.md
          - reference/replay-options.md
          - reference/rules/replay.md
          - reference/rules/runs.md
          - reference/rules/suites.md
          - reference/play-file.md
      - The model:
          - reference/cluster-options.md
          - reference/delays.md
          - reference/rules/job-states.md
          - reference/rules/direct-path.md
          - reference/rules/measurements.md
          - reference/rules/autoscaler-models.md
          - reference/rules/scheduler-processes.md
      - Results:
          - reference/metrics.md
          - reference/result-tables.md
          - reference/rules/answers.md
          - reference/rules/eligibility.md
          - reference/rules/patches.md
          - reference/rules/node-removal.md
