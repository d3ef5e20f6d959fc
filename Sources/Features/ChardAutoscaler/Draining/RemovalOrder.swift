import ChardKubernetes

/// Decides which pods to drain, and how many the ReplicaSet can remove without reaching a busy one. It does no I/O.
enum RemovalOrder {
    /// The `pod-deletion-cost` of a pod that is ready for removal.
    static let cost = -1_000_000

    /// What a pod is doing, from the cheapest to remove to the most costly.
    private enum Activity: Comparable {
        case pending, notRunning, idle, busy

        init(_ pod: KubernetesPod, runningTasks: Double) {
            if pod.isPending {
                self = .pending
            } else if !pod.isRunning {
                self = .notRunning
            } else {
                self = runningTasks == 0 ? .idle : .busy
            }
        }
    }

    /// The groups of pods in the order in which the ReplicaSet removes them.
    private enum Readiness: Comparable {
        case pending, unready, ready

        init(_ pod: KubernetesPod) {
            if pod.isPending {
                self = .pending
            } else {
                self = pod.isReady ? .ready : .unready
            }
        }
    }

    /// Chooses `count` pods to drain.
    ///
    /// Pods that are not running come first, then idle ones, then those that are already draining, then the least busy.
    ///
    /// - Parameter tasks: The number of running tasks, by pod.
    static func choose(
        _ count: Int,
        of pods: [KubernetesPod],
        tasks: [String: Double],
        draining: Set<String>
    ) -> [KubernetesPod] {
        func sortKey(_ pod: KubernetesPod) -> (Activity, Int, Double, String) {
            let running = tasks[pod.name] ?? 0
            let drainingFirst = draining.contains(pod.name) ? 0 : 1
            return (Activity(pod, runningTasks: running), drainingFirst, running, pod.name)
        }
        return Array(pods.sorted { sortKey($0) < sortKey($1) }.prefix(max(0, count)))
    }

    /// How many pods the ReplicaSet removes before it could pick one that is not `safe`.
    ///
    /// It removes pending pods first, then unready ones, and looks at the deletion cost only among equals
    /// (`ActivePodsWithRanks` in Kubernetes). Its further tie-breakers count as unpredictable here.
    static func removable(_ pods: [KubernetesPod], safe: Set<String>) -> Int {
        func sortKey(_ pod: KubernetesPod) -> (Readiness, Int, Int) {
            let unsafeFirst = safe.contains(pod.name) ? 1 : 0
            return (Readiness(pod), pod.deletionCost, unsafeFirst)
        }
        let removalOrder = pods.sorted { sortKey($0) < sortKey($1) }
        return removalOrder.prefix { safe.contains($0.name) }.count
    }
}
