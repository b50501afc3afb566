name: Nightly

on:
  schedule:
    # Not on the hour, when GitHub may delay or drop scheduled runs.
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  release-check:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # .ci/release runs the tests of the last release.
          fetch-depth: 0
      # .ci/release installs Python, kubectl, etcd and the Kubernetes servers from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/release --all-seeds
