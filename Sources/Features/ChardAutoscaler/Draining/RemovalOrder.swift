import ChardKubernetes

/// Which pods to drain, and how many the ReplicaSet can remove without reaching a busy one. Pure functions.
enum RemovalOrder {
    /// The `pod-deletion-cost` of a pod that is ready for removal.
    static let cost = -1_000_000

    /// Pods that are not running come first, then idle ones, then those that are already draining, then the least busy.
    ///
    /// - Parameter tasks: The number of running tasks, by pod.
    static func choose(
        _ count: Int,
        of pods: [KubernetesPod],
        tasks: [String: Double],
        draining: Set<String>
    ) -> [KubernetesPod] {
        func key(_ pod: KubernetesPod) -> (Int, Int, Double, String) {
            let running = tasks[pod.name] ?? 0
            let state = pod.isPending ? 0 : !pod.isRunning ? 1 : running == 0 ? 2 : 3
            return (state, draining.contains(pod.name) ? 0 : 1, running, pod.name)
        }
        return Array(pods.sorted { key($0) < key($1) }.prefix(max(0, count)))
    }

    /// How many pods the ReplicaSet removes before it could pick one that is not `safe`.
    ///
    /// It removes pending pods first, then unready ones, and looks at the deletion cost only among equals
    /// (`ActivePodsWithRanks` in Kubernetes). Its further tie-breakers count as unpredictable here.
    static func removable(_ pods: [KubernetesPod], safe: Set<String>) -> Int {
        func key(_ pod: KubernetesPod) -> (Int, Int, Int) {
            (pod.isPending ? 0 : pod.isReady ? 2 : 1, pod.deletionCost, safe.contains(pod.name) ? 1 : 0)
        }
        return pods.sorted { key($0) < key($1) }.prefix { safe.contains($0.name) }.count
    }
}
