owner='.metadata.ownerReferences[?(@.controller==true)]'
unfinished='status.phase!=Failed,status.phase!=Succeeded'

# stop MESSAGE: give up after the first change to the cluster.
stop() {
    echo "$1" >&2
    echo "The nodes are still cordoned. Mend the cause and run this script again, or uncordon them." >&2
    exit 1
}

# check_cluster: stop unless the cluster is the one in $plan, or what an earlier run has left of it. The rows are:
#   node NAME UID ROLE TAINTS   it "leaves", or stays and is "open" or "closed" to new pods
#   pod NODE POD OWNER          a pod on a node that leaves; another pod of OWNER may have taken its place
#   owner OWNER COUNT           how many pods a controller has in all
#   other POD                   a pod for which the plan seeks no other node
check_cluster() {
    nodes=$(kubectl get nodes -o "jsonpath={range .items[*]}now-node|{.metadata.name}|{.metadata.uid}|\
{.spec.unschedulable}|{.status.conditions[?(@.type=='Ready')].status}|\
{.spec.taints[?(@.effect!='PreferNoSchedule')].key}{'\n'}{end}")
    pods=$(kubectl get pods -A --field-selector "spec.nodeName!=,$unfinished" -o "jsonpath={range .items[*]}now-pod|\
{.spec.nodeName}|{.metadata.namespace}|{.metadata.name}|{$owner.kind}|{$owner.name}|\
{.metadata.deletionTimestamp}{'\n'}{end}")
    changes=$(printf '%s\n' "$plan" "$nodes" "$pods" | awk -v allow_new="$ALLOW_NEW_PODS" '
        $1 == "node" { uid[$2] = $3; role[$2] = $4; taints[$2] = "," $5 ","; if ($4 != "leaves") missing[$2] = 1 }
        $1 == "pod" { planned[$2, $3] = 1; places[$2, $4]++ }
        $1 == "owner" { replicas[$2] = $3 }
        $1 == "other" { other[$2] = 1 }
        { split($0, field, "|") }
        field[1] == "now-node" && field[2] in role { check_node(field[2], field[3], field[4], field[5], field[6]) }
        field[1] == "now-pod" && field[2] in present && field[7] == "" {
            check_pod(field[2], field[3] "/" field[4], field[5], field[3] "/" field[5] "/" field[6])
        }
        END { for (node in missing) print "node " node " is missing" }

        function check_node(node, its_uid, cordoned, ready, keys,    key, n) {
            present[node] = 1
            delete missing[node]
            if (uid[node] != "-" && uid[node] != its_uid) print "node " node " is another one of the same name"
            else if (role[node] != "open") return
            else if (cordoned == "true") print "node " node " has to take pods, but is cordoned"
            else if (ready != "" && ready != "True") print "node " node " has to take pods, but is not ready"
            else for (n = split(keys, key, " "); n > 0; n--)
                if (!index(taints[node], "," key[n] ",")) print "node " node " has the new taint " key[n]
        }
        function check_pod(node, pod, kind, controller,    is_surplus) {
            if (kind == "DaemonSet" || kind == "Node" || pod in other) return
            if (kind == "") controller = pod
            is_surplus = (++running[controller] > replicas[controller] + 0)
            if (role[node] == "leaves" && !((node, pod) in planned) && --places[node, controller] < 0)
                print "pod " pod " is new on node " node ", which leaves"
            else if (is_surplus && !allow_new && !reported[controller]++)
                print "more pods of " controller " run than the plan has room for (ALLOW_NEW_PODS=1 accepts that)"
        }' | sort)
    if [ -n "$changes" ]; then
        echo "The cluster has changed since the dump, or kubectl's context is another cluster:" >&2
        echo "$changes" | sed 's/^/  /' >&2
        echo "This run has changed nothing. Check the context, or make a new plan: run ksched snapshot, and then" >&2
        echo "ksched capacity again. If an earlier run has cordoned nodes, the new plan gives them up too." >&2
        exit 1
    fi
}

# gone NODE: whether an earlier run has deleted a node.
gone() {
    found=$(kubectl get node --ignore-not-found -o name -- "$1") || stop "Cannot look up node $1."
    [ -z "$found" ]
}

# retry COMMAND...: repeat a command until it succeeds, or stop after 15 minutes.
retry() {
    attempts=0
    until "$@"; do
        attempts=$((attempts + 1))
        if [ "$attempts" -ge 180 ]; then stop "Gave up on: $*."; fi
        sleep 5
    done
}

# may_heal ERROR: print an error of kubectl, and stop unless waiting could help.
may_heal() {
    case "$1" in
    *TooManyRequests* | *ServiceUnavailable* | *Conflict* | *Timeout* | *"etcdserver: "*) echo "$1" >&2 ;;
    *"Unable to connect"* | *" connection "* | *" timeout"* | *EOF*) echo "$1" >&2 ;;
    *) stop "$1" ;;
    esac
}

# evict NAMESPACE POD: fails while a disruption budget forbids it. A pod that is gone counts as evicted.
evict() {
    answer=$(kubectl get pod -n "$1" --ignore-not-found -o 'jsonpath=on {.spec.nodeName} .' -- "$2" 2>&1) ||
        { may_heal "$answer"; return 1; }
    # The pod of a StatefulSet returns under its name, so an earlier run may have moved this one already.
    node=$(echo "$answer" | sed -n 's/^on \(.*\) \.$/\1/p')
    case "$plan" in *"pod $node $1/$2 "*) ;; *) return 0 ;; esac
    answer=$(printf '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "%s"}}' "$2" |
        kubectl create --raw "/api/v1/namespaces/$1/pods/$2/eviction" -f - 2>&1) && return 0
    case "$answer" in *NotFound*) return 0 ;; esac
    may_heal "$answer"
    return 1
}

# placed NAMESPACE KIND/NAME COUNT: whether so many pods of a controller have a node and are not ending.
placed() {
    answer=$(kubectl get pods -n "$1" --field-selector "spec.nodeName!=,$unfinished" \
        -o "jsonpath={range .items[*]}{$owner.kind}/{$owner.name}{.metadata.deletionTimestamp}{'\n'}{end}" 2>&1) ||
        { may_heal "$answer"; return 1; }
    count=$(echo "$answer" | grep -cxF -- "$2")
    if [ "$count" -ge "$3" ]; then return 0; fi
    # The controller may have been deleted or scaled down since the dump, or have finished.
    state=$(kubectl get -n "$1" --ignore-not-found -o 'jsonpath={.spec.replicas}/{.status.completionTime}' -- "$2") ||
        return 1
    case "$state" in
    "" | */?*) return 0 ;;
    /) return 1 ;;
    *) [ "$count" -ge "${state%/}" ] ;;
    esac
}
