import ChardRedis
import Logging
import Synchronization

extension Metrics {
    /// Brings to Redis what was gathered. Nothing is forgotten when it fails.
    ///
    /// - Throws: The first error; the other metrics are written all the same.
    package func flush() async throws(StateError) {
        defer { endWrite() }
        let (waiting, connection) = state.withLock { state in
            state.writes += 1
            let counters = state.isClosed ? [] : Array(state.counters.values)
            return (counters.compactMap { counter in counter.unconfirmed.map { (counter, $0) } }, state.connections)
        }
        guard !waiting.isEmpty else { return }
        let names = waiting.map { $0.0.name.key }
        let keys = zip(try await options.prefixes(of: names, on: client), names).map { $0.0 + $0.1 }
        let merges = zip(keys, waiting).map { (key: $0.0, totals: $0.1.1) }
        let commands = merges.map { RedisCommand(evaluate: MetricScripts.merge, keys: [$0.key], arguments: arguments($0.totals)) }
        var values: [RedisValue]
        do throws(RedisError) {
            values = try await client.pipeline(commands, timeout: options.timeout)
            try await repeatUnknown(merges, &values)
        } catch {
            let failure = StateError.from(error, key: keys[0])
            if failure.isUncertain { state.withLock { $0.hasStrays = true } }
            throw failure
        }
        var problem: StateError?
        for ((counter, totals), (key, value)) in zip(waiting, zip(keys, values)) {
            if let failure = failure(in: value, key: key) {
                problem = problem ?? failure
            } else {
                state.withLock { if $0.connections == connection { counter.confirm(totals) } }
            }
        }
        if let problem { throw problem }
    }

    func endWrite() {
        let waiting = state.withLock { state -> [CheckedContinuation<Void, Never>] in
            state.writes -= 1
            guard state.writes == 0 else { return [] }
            defer { state.waiting = [] }
            return state.waiting
        }
        for one in waiting { one.resume() }
    }

    /// Each has its time limit.
    func writesHaveEnded() async {
        await withCheckedContinuation { continuation in
            let isIdle = state.withLock { state in
                if state.writes > 0 { state.waiting.append(continuation) }
                return state.writes == 0
            }
            if isIdle { continuation.resume() }
        }
    }

    /// Sees to it that a flush follows within the interval.
    func schedule() {
        guard !isScheduled.exchange(true, ordering: .acquiringAndReleasing) else { return }
        Task {
            try? await Task.sleep(for: options.metricsInterval)
            isScheduled.store(false, ordering: .releasing)
            await flushInBackground()
        }
    }

    private func flushInBackground() async {
        do throws(StateError) {
            try await flush()
            state.withLock { $0.isFailing = false }
        } catch {
            let isNew = state.withLock { state in
                defer { state.isFailing = true }
                return !state.isFailing && !state.isClosed
            }
            if isNew { logger.warning("cannot store metric counts, buffering them in memory: \(error)") }
            if !state.withLock({ $0.isClosed }) { schedule() }
        }
    }

    /// Folds this node's counts into those of the ended nodes.
    func retire(_ counter: MetricCounter) async throws(StateError) {
        let key = try await self.key(of: counter.name)
        let arguments = [node, MetricScripts.addedSuffix, MetricScripts.takenSuffix]
        do throws(RedisError) {
            let script = MetricScripts.retire
            _ = try await client.evaluate(script, keys: [key], arguments: arguments, timeout: options.timeout)
        } catch {
            throw StateError.from(error, key: key)
        }
    }

    private func arguments(_ totals: MetricCounter.Totals) -> [any RedisArgument] {
        var arguments: [any RedisArgument] = []
        if totals.added > 0 { arguments += [node + MetricScripts.addedSuffix, String(totals.added)] }
        if totals.taken > 0 { arguments += [node + MetricScripts.takenSuffix, String(totals.taken)] }
        return arguments + [announcement]
    }

    /// A server that was told to forget its scripts is given the source.
    private func repeatUnknown(
        _ merges: [(key: String, totals: MetricCounter.Totals)],
        _ values: inout [RedisValue]
    ) async throws(RedisError) {
        for (index, value) in values.enumerated() where value.firstError?.code == RedisServerError.noScript {
            let (key, totals) = merges[index]
            let command = RedisCommand(
                evaluateSource: MetricScripts.merge,
                keys: [key],
                arguments: arguments(totals)
            )
            values[index] = try await client.pipeline([command], timeout: options.timeout)[0]
        }
    }

    private func failure(in value: RedisValue, key: String) -> StateError? {
        if let error = value.firstError { return StateError.from(error, key: key) }
        return value.integer == 1 ? nil : .wrongData(key: key, reason: "a per-node count is not a number")
    }
}
