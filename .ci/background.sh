# Checks that run at low priority, on the cores that installations and waiting tests leave idle. Used by both gates.

background_logs=$(mktemp -d)
background_pids=()
background_commands=()

# Start a command in a process group of its own, so that it can be stopped with its children.
background() {
    local number=${#background_commands[@]}
    set -m
    nice "$@" >"$background_logs/$number" 2>&1 </dev/null &
    set +m
    background_pids[number]=$!
    background_commands[number]=$*
}

# Print the output of every command, and fail if one of them did.
wait_for_background() {
    local number code failed=0
    for number in "${!background_pids[@]}"; do
        code=0
        wait "${background_pids[number]}" || code=$?
        unset "background_pids[number]"
        printf '\n== %s: exit code %d\n' "${background_commands[number]}" "$code"
        cat "$background_logs/$number"
        [ "$code" = 0 ] || failed=1
    done
    return "$failed"
}

stop_background() {
    local pid
    for pid in $(jobs -pr); do
        kill -- "-$pid" 2>/dev/null || true
    done
    rm -rf "$background_logs"
}
trap stop_background EXIT
