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
  - installation.md
  - From a score to a paper:
      - tutorial.md
      - guides/plugins.md
      - guides/job-policies.md
      - guides/public-traces.md
      - guides/benchmark.md
      - guides/reports.md
  - From a cluster to a lower bill:
      - guides/operators.md
      - guides/cluster-capacity.md
  - contents.md
  - Concepts:
      - tour.md
      - glossary.md
      - guides/papers.md
  - More policies:
      - guides/plugin-recipes.md
      - guides/naming-policies.md
      - guides/stateful-plugins.md
      - guides/queue-policies.md
      - guides/batch-placement.md
      - guides/gang-scheduling.md
      - guides/topology.md
      - guides/quotas.md
      - guides/reinforcement-learning.md
  - Workloads:
      - guides/importing-traces.md
      - guides/importing-usage.md
      - guides/editing-traces.md
      - guides/capacity.md
      - guides/cluster-history.md
      - guides/right-sizing.md
  - Experiments:
      - guides/defaults.md
      - guides/python.md
      - guides/search.md
      - guides/sweeps.md
      - guides/results.md
      - guides/explain.md
      - guides/inspecting-runs.md
  - Cluster model:
      - background/what-is-modelled.md
      - background/jobs.md
      - background/direct-path.md
      - guides/faults.md
      - guides/containers.md
      - guides/usage.md
      - guides/run-time-models.md
      - guides/traffic.md
      - guides/autoscaling.md
      - guides/node-pools.md
      - guides/autoscaler-plugins.md
  - Interfaces:
      - guides/scenarios.md
      - guides/serve.md
      - guides/external-schedulers.md
      - guides/real-cluster.md
  - Validity:
      - limitations.md
      - conformance.md
      - background/statistics.md
      - background/fragmentation.md
      - background/determinism.md
      - performance.md
      - test-data.md
  - Notebooks:
      - notebooks/step-a-run.ipynb
      - notebooks/draw-your-own-figure.ipynb
  - Rules and special cases:
      - details/plugins.md
      - details/job-policies.md
      - details/public-traces.md
      - details/benchmark.md
      - details/reports.md
  - Python reference:
      - reference/public-api.md
      - api/experiments.md
      - api/traces.md
      - api/reports.md
      - api/testing.md
      - api/plugin-contract.md
      - api/components.md
      - reference/earlier-names.md
  - Reference:
      - reference/commands.md
      - releases.md
      - reference/plugin-errors.md
      - reference/gallery.md
      - reference/plugins.md
      - reference/metrics.md
      - reference/experiment-file.md
      - reference/play-file.md
      - reference/policy-fragment.md
      - reference/replay-options.md
      - reference/trace-edits.md
      - reference/cluster-options.md
      - reference/delays.md
      - reference/scheduler-configuration.md
      - reference/job-tables.md
      - reference/trace-format.md
      - input-limits.md
      - reference/trace-generator.md
      - reference/result-tables.md
