import CeleryProtocol
import ChardClient
import ChardCrypto
import ChardIO
import ChardRedis
import OrderedCollections

/// The steps of `once` in the Redis of the result backend.
package struct OnceStore: OnceLedger {
    /// A member of the set of unfinished steps. It has the run's token, so that removing it never removes a later
    /// run's.
    struct UnfinishedStep {
        let token: String
        /// The key of the step's hash.
        let key: String

        var member: String { "\(token) \(key)" }
    }

    /// The reply of `OnceScripts.begin`.
    private enum BeginReply {
        /// A live run has the step.
        case running
        /// The step has this result, which may be encrypted.
        case done([UInt8])
        /// The caller has the step now.
        case granted(UnfinishedStep)
        /// A run has begun the step, and has not reported how it ended.
        case inDoubt(UnfinishedStep)

        init?(_ reply: RedisValue) {
            let fields = reply.array ?? []
            let status = fields.first?.text
            if status == "wait" {
                self = .running
            } else if status == "done", let result = fields.last?.bytes {
                self = .done(result)
            } else if fields.count == 3, let key = fields[1].text, let token = fields[2].text {
                let step = UnfinishedStep(token: token, key: key)
                self = status == "run" ? .granted(step) : .inDoubt(step)
            } else {
                return nil
            }
        }
    }

    /// How many bytes of the SHA-256 of an owner's identity are part of its keys.
    private static let ownerDigestBytes = 16

    let client: RedisClient
    let results: RedisResultCommands
    /// A run that has not renewed its step for this long is dead.
    var leaseDuration = Duration.seconds(15)

    func key(_ name: String) -> String { "\(results.prefix)chard-once-\(name)" }

    /// The key of the sorted set that lists each `UnfinishedStep`.
    var unfinishedKey: String { "\(results.prefix)chard-once.unfinished" }

    private func ownerKey(_ id: String) -> String { "\(results.prefix)chard-once.owner.\(id)" }

    /// The keys under which a step may be stored: its owner's, the shared one, and its former owner's. See
    /// ``OnceScripts``.
    func keys(_ step: OnceStep) -> [String] {
        let shared = key(step.name)
        let own = key(of: step.owner, sharedKey: shared)
        if own == shared { return [own] }
        // A brace in the name can end the hash tag early, and a script cannot use keys of different slots.
        if results.isCluster, RedisSlot.of(own) != RedisSlot.of(shared) { return [own] }

        guard let formerOwner = step.owner.former else { return [own, shared] }
        return [own, shared, key(of: formerOwner, sharedKey: shared)]
    }

    private func key(of owner: StepOwner, sharedKey: String) -> String {
        guard let identity = owner.identity else { return sharedKey }
        let digest = Digest.hex(Digest.sha256(identity).prefix(Self.ownerDigestBytes))
        return "\(results.prefix)chard-once.\(digest).\(RedisSlot.tagged(sharedKey))"
    }

    package func begin(_ step: OnceStep, takingOver token: String?) async throws -> OnceState {
        let reply = try await client.evaluate(
            OnceScripts.begin,
            keys: keys(step),
            arguments: [
                step.token,
                leaseDuration.milliseconds,
                step.lifetime.milliseconds,
                token ?? "",
                step.name,
                "task", step.task.name,
                "id", step.task.id,
                "tenant", step.owner.tenant ?? "",
                "client", step.owner.client ?? "",
            ],
            whenFull: .useReserve
        )

        switch BeginReply(reply) {
        case .running:
            return .isRunning
        case .done(let result):
            return .done(try Ciphertext.decryptIfNeeded(result))
        case .granted(let unfinished):
            try await track(unfinished, lifetime: step.lifetime)
            return .mayRun
        case .inDoubt(let unfinished):
            try await track(unfinished, lifetime: step.lifetime)
            return .inDoubt(token: unfinished.token)
        case nil:
            throw OnceError.unreadable(step.name)
        }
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
            arguments: [step.token, results.keys?.encrypt(answer) ?? answer, step.lifetime.milliseconds],
            whenFull: .useReserve
        )
        await untrack(step)
        return try Ciphertext.decryptIfNeeded(reply.bytes ?? answer)
    }

    package func leave(_ step: OnceStep) async throws {
        _ = try await client.evaluate(OnceScripts.leave, keys: keys(step), arguments: [step.token])
        await untrack(step)
    }

    /// Lists a step as unfinished before it starts, so that it is found if the worker dies.
    private func track(_ step: UnfinishedStep, lifetime: Duration) async throws {
        // A running step outlives its lifetime.
        let listedFor = lifetime + OnceStep.defaultLifetime
        _ = try await client.evaluate(
            OnceScripts.track,
            keys: [unfinishedKey],
            arguments: [step.member, listedFor.milliseconds]
        )
    }

    private func untrack(_ step: OnceStep) async {
        await untrack(members: keys(step).map { UnfinishedStep(token: step.token, key: $0).member })
    }

    /// Removes members from the set of unfinished steps. Errors are ignored, because the next listing removes a member
    /// that remains.
    func untrack(members: [String]) async {
        guard !members.isEmpty else { return }
        _ = try? await client.send(RedisCommand("ZREM", key: unfinishedKey, arguments: members))
    }

    package func remember(_ owner: StepOwner, ofTask id: String, for lifetime: Duration) async throws {
        let json = JSONWriter.bytes(CeleryValue.map(owner.headers))
        _ = try await client.send(RedisCommand("SET", key: ownerKey(id), json, "PX", lifetime.milliseconds))
    }

    /// A task's owner. It is stored only for tasks that have failed or have used a step.
    package func owner(ofTask id: String) async throws -> StepOwner {
        guard let json = try await client.send(RedisCommand("GET", key: ownerKey(id))).bytes else { return StepOwner() }
        let headers = try JSONParser.parse(json)
        return StepOwner { headers[$0] }
    }
}
