# shellcheck shell=bash
# Installs ksched and its development tools into $bin. Sourced by .ci/run and .ci/release, in the project's root.

# Real traces lie beside the checkout where there are any; tests that need them skip elsewhere and say so.
if [ -z "${KSCHED_DATA:-}" ] && [ -d ../shared/traces ]; then
    KSCHED_DATA="$(cd ../shared && pwd)"
    export KSCHED_DATA
fi

# Hundreds of tests start ksched: where Python may keep no bytecode, each would compile it first.
unset PYTHONDONTWRITEBYTECODE

step() { printf '\n== [%d s] %s\n' "$SECONDS" "$*"; "$@"; }
# shellcheck source=.ci/background.sh
. .ci/background.sh

# The tests write tens of thousands of small files, which can take minutes to delete from a disk.
# Keep them in memory if there is room, and if the scripts among them may run there.
scratch=${TMPDIR:-/tmp}
if read -r bytes options < <(findmnt --noheadings --bytes --output AVAIL,OPTIONS /dev/shm 2>/dev/null); then
    if ((bytes > 8 << 30)) && [[ $options != *noexec* ]]; then
        scratch=/dev/shm
    fi
fi
PYTEST_DEBUG_TEMPROOT=$(mktemp -d "$scratch/ksched.XXXXXX")
export PYTEST_DEBUG_TEMPROOT
trap 'stop_background; rm -rf "$PYTEST_DEBUG_TEMPROOT"' EXIT

# provide PREFIX "PROGRAMS" PACKAGES...: install conda-forge's packages unless PREFIX has the programs.
provide() {
    local prefix=$1 programs conda
    read -ra programs <<<"$2"
    shift 2
    if (cd "$prefix/bin" && ls "${programs[@]}") >/dev/null 2>&1; then
        return
    elif conda=$(command -v micromamba || command -v mamba || command -v conda); then
        rm -rf "$prefix"
        step "$conda" create --quiet --yes --prefix "$prefix" --override-channels -c conda-forge "$@"
    elif ! hash "${programs[@]}"; then
        echo "error: install micromamba or conda, or put ${programs[*]} on PATH" >&2
        exit 2
    fi
}

# All checks but README's command share an environment of their own, so they can run while that one installs.
# Both use conda-forge's Python, since the machine's may have been built without optimizations.
provide "$PWD/.cache/python" "python3 uv" python=3.11 uv
python=$(PATH="$PWD/.cache/python/bin:$PATH" command -v python3)
UV=$(PATH="$PWD/.cache/python/bin:$PATH" command -v uv)
export UV UV_SYSTEM_CERTS=1
bin=.cache/venv/bin
step "$UV" venv --quiet --allow-existing --python "$python" .cache/venv
step "$UV" pip install --quiet --python "$bin/python" -c constraints.txt -e ".[dev]"

# Debian's build, since conda-forge's lacks promtool. It is unpacked and not installed, which needs no root.
provide_prometheus() {
    local prefix=$PWD/.cache/prometheus
    export PATH="$PATH:$prefix/usr/bin"
    if hash prometheus promtool 2>/dev/null; then
        return
    elif ! hash apt-get 2>/dev/null; then
        echo "error: put prometheus and promtool on PATH" >&2
        exit 2
    fi
    local apt=(apt-get -qq -o "Dir::State::Lists=$prefix/apt/lists" -o "Dir::Cache=$prefix/apt" -o "APT::Sandbox::User=$(id -un)")
    mkdir -p "$prefix/apt/lists/partial"
    step "${apt[@]}" update
    (
        cd "$prefix/apt"
        step "${apt[@]}" download prometheus
        "${apt[@]}" download promtool 2>/dev/null || true # a package of its own only in newer releases
        for package in ./*.deb; do dpkg-deb --extract "$package" "$prefix"; done
    )
    rm -rf "$prefix/apt"
}

# provide_debian PROGRAM PACKAGE: install a package that is too large to unpack by hand, unless its program is on PATH.
provide_debian() {
    if hash "$1" 2>/dev/null; then
        return
    elif ! hash apt-get 2>/dev/null; then
        echo "error: put $1 on PATH" >&2
        exit 2
    fi
    local apt=(env DEBIAN_FRONTEND=noninteractive apt-get -qq)
    if ((EUID)); then
        apt=(sudo "${apt[@]}")
    fi
    step "${apt[@]}" update
    step "${apt[@]}" install --yes --no-install-recommends "$2"
}

# Tests that need the Kubernetes programs, etcd or Prometheus fail here, where they would otherwise skip.
provide_programs() {
    provide_prometheus
    provide "$PWD/.cache/tools" "kubectl etcd kube-apiserver kube-scheduler kube-controller-manager" \
        kubernetes-client kubernetes-server=1.34 etcd
    export PATH="$PWD/.cache/tools/bin:$PATH" KSCHED_REQUIRE_PROGRAMS=1
}
