import CeleryProtocol
import ChardClient
import ChardCrypto
import ChardIO
import ChardRedis
import OrderedCollections

/// Steps in Redis, beside the results.
package struct OnceStore: OnceLedger {
    let client: RedisClient
    let results: RedisResultCommands
    /// A run that has not renewed its step for this long is dead.
    var leaseDuration = Duration.seconds(15)

    func key(_ name: String) -> String { "\(results.prefix)chard-once-\(name)" }

    /// Its members are `TOKEN KEY`, so that removing one run's entry never removes a later run's.
    var unfinishedKey: String { "\(results.prefix)chard-once.unfinished" }

    private func ownerKey(_ id: String) -> String { "\(results.prefix)chard-once.owner.\(id)" }

    /// See ``OnceScripts``.
    func keys(_ step: OnceStep) -> [String] {
        let shared = self.key(step.name)
        func key(of owner: StepOwner) -> String {
            guard let identity = owner.identity else { return shared }
            let digest = Digest.hex(Digest.sha256(identity).prefix(16))
            return "\(results.prefix)chard-once.\(digest).\(RedisSlot.tagged(shared))"
        }
        let own = key(of: step.owner)
        // A brace in the name can end the hash tag early.
        if own == shared || results.isCluster && RedisSlot.of(own) != RedisSlot.of(shared) { return [own] }
        return [own, shared] + (step.owner.former.map { [key(of: $0)] } ?? [])
    }

    package func begin(_ step: OnceStep, takingOver token: String?) async throws -> OnceState {
        let reply = try await client.evaluate(
            OnceScripts.begin,
            keys: keys(step),
            arguments: [
                step.token, leaseDuration.milliseconds, step.lifetime.milliseconds, token ?? "", step.name,
                "task", step.task.name, "id", step.task.id, "tenant", step.owner.tenant ?? "",
                "client", step.owner.client ?? "",
            ]
        )
        let fields = reply.array ?? []
        if fields.first?.text == "wait" { return .isRunning }
        if fields.first?.text == "done", let answer = fields.last?.bytes {
            return .done(try Ciphertext.decryptIfNeeded(answer))
        }
        guard fields.count == 3, let key = fields[1].text, let holder = fields[2].text else {
            throw OnceError.unreadable(step.name)
        }
        // Before the step starts, so that it is listed if the worker dies. A running step outlives its lifetime.
        _ = try await client.evaluate(
            OnceScripts.track,
            keys: [unfinishedKey],
            arguments: ["\(holder) \(key)", (step.lifetime + OnceStep.defaultLifetime).milliseconds]
        )
        return fields[0].text == "run" ? .mayRun : .inDoubt(token: holder)
    }

    package func renew(_ step: OnceStep) async throws {
        _ = try await client.evaluate(
            OnceScripts.renew,
            keys: keys(step),
            arguments: [step.token, leaseDuration.milliseconds, step.lifetime.milliseconds]
        )
    }

    package func doubt(_ step: OnceStep, reason: String) async throws {
        _ = try await client.evaluate(OnceScripts.doubt, keys: keys(step), arguments: [step.token, reason])
    }

    package func finish(_ step: OnceStep, answer: [UInt8]) async throws -> [UInt8] {
        let reply = try await client.evaluate(
            OnceScripts.finish,
            keys: keys(step),
            arguments: [step.token, results.keys?.encrypt(answer) ?? answer, step.lifetime.milliseconds]
        )
        await untrack(keys(step).map { "\(step.token) \($0)" })
        return try Ciphertext.decryptIfNeeded(reply.bytes ?? answer)
    }

    package func leave(_ step: OnceStep) async throws {
        _ = try await client.evaluate(OnceScripts.leave, keys: keys(step), arguments: [step.token])
        await untrack(keys(step).map { "\(step.token) \($0)" })
    }

    /// A member that remains does no harm, and the next listing removes it.
    func untrack(_ members: [String]) async {
        guard !members.isEmpty else { return }
        _ = try? await client.send(RedisCommand("ZREM", key: unfinishedKey, arguments: members))
    }

    package func remember(_ owner: StepOwner, ofTask id: String, for lifetime: Duration) async throws {
        let json = JSONWriter.bytes(CeleryValue.map(owner.headers))
        _ = try await client.send(RedisCommand("SET", key: ownerKey(id), json, "PX", lifetime.milliseconds))
    }

    /// Known for tasks that have failed or have used a step.
    package func owner(ofTask id: String) async throws -> StepOwner {
        guard let json = try await client.send(RedisCommand("GET", key: ownerKey(id))).bytes else { return StepOwner() }
        let headers = try JSONParser.parse(json)
        return StepOwner { headers[$0] }
    }
}
