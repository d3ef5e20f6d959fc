import CeleryProtocol
import OrderedCollections

/// The stored form of snapshots. Default values are omitted.
extension ProcessState {
    package var json: CeleryValue {
        var map: CeleryMap = [
            "status": .string(ArtifactMark.add(to: status.rawValue, if: usesArtifacts)),
            "started": .int(started),
            "input": .map(input),
        ]
        if let inputArtifact { map["input_artifact"] = .string(inputArtifact) }
        if let outputArtifact { map["output_artifact"] = .string(outputArtifact) }
        if let parent { map["parent"] = [.string(parent.process), .int(parent.call)] }
        if depth > 1 { map["depth"] = .int(depth) }
        if isClaimed { map["claimed"] = true }
        if calls > 0 { map["calls"] = .int(calls) }
        if ends > 0 { map["ends"] = .int(ends) }
        if let ended { map["ended"] = .int(ended) }
        if let reason { map["reason"] = .string(reason) }
        if !output.isNull { map["output"] = output }
        if let outcome { map["outcome"] = .string(outcome.rawValue) }
        if !signals.isEmpty {
            map["signals"] = .map(CeleryMap(uniqueKeysWithValues: signals.map { ($0.key, .array($0.value)) }))
        }
        if let errorType { map.store(errorType) }
        if let ending { map["ending"] = .string(ending.rawValue) }
        if let reopenedFrom { map["reopened_from"] = .string(reopenedFrom.rawValue) }
        if let deadline { map["deadline"] = .int(deadline) }
        if let cause { map["cause"] = .string(cause) }
        if !signalIDs.isEmpty { map["signal_ids"] = .array(signalIDs.map(CeleryValue.string)) }
        if !earlierClaims.isEmpty { map["claims"] = .array(earlierClaims.map(CeleryValue.int)) }
        if formerJobs.count > 0 { map["formers"] = .array(formerJobs.rows) }
        if !unsettled.isEmpty { map["unsettled"] = .array(unsettled.rows) }
        map["steps"] = .map(CeleryMap(uniqueKeysWithValues: steps.map { ($0.key, $0.value.json) }))
        return .map(map)
    }

    /// Reads a snapshot. Returns nil if the value is not one.
    package init?(json: CeleryValue) {
        self.init()
        guard let status = json["status"]?.stringValue.map(ArtifactMark.strip).flatMap(Status.init),
            let steps = json["steps"]?.mapValue
        else { return nil }

        self.status = status
        started = json["started"]?.intValue ?? 0
        input = json["input"]?.mapValue ?? [:]
        parent = Self.parent(in: json)
        isClaimed = json["claimed"] == true
        inputArtifact = json["input_artifact"]?.stringValue
        outputArtifact = json["output_artifact"]?.stringValue
        calls = json["calls"]?.intValue ?? 0
        ends = json["ends"]?.intValue ?? 0
        ended = json["ended"]?.intValue
        reason = json["reason"]?.stringValue
        output = json["output"] ?? .null
        outcome = json["outcome"]?.stringValue.flatMap(Status.init)
        for (name, values) in json["signals"]?.mapValue ?? [:] { signals[name] = values.arrayValue ?? [] }
        self.steps.reserveCapacity(steps.count)
        for (name, step) in steps { self.steps[name] = StepState(json: step) }
        errorType = ErrorType(stored: json["error_type"], bases: json["error_bases"])
        cause = json["cause"]?.stringValue
        ending = json["ending"]?.stringValue.flatMap(Status.init)
        deadline = json["deadline"]?.intValue
        reopenedFrom = json["reopened_from"]?.stringValue.flatMap(Status.init)
        signalIDs = json["signal_ids"]?.arrayValue?.compactMap(\.stringValue) ?? []
        earlierClaims = json["claims"]?.arrayValue?.compactMap(\.intValue) ?? []

        guard let formerJobs = FormerJobs(rows: json["formers"]?.arrayValue ?? []),
            let unsettled = UnsettledCalls(rows: json["unsettled"]?.arrayValue ?? [])
        else { return nil }
        self.formerJobs = formerJobs
        self.unsettled = unsettled
    }

    /// The parent of a snapshot, which stores it as `[process, call]`.
    private static func parent(in json: CeleryValue) -> Parent? {
        guard case .array(let pair) = json["parent"], pair.count == 2 else { return nil }
        guard let process = pair[0].stringValue, let call = pair[1].intValue else { return nil }
        return Parent(process: process, call: call, depth: json["depth"]?.intValue ?? 1)
    }
}

extension FormerJobs {
    /// Each former job as `[number, job, fate, state]`.
    fileprivate var rows: [CeleryValue] {
        zip(keys, values).map { key, former in
            [.int(key.former ?? 0), former.job.json, .string(former.fate.rawValue), former.state.json]
        }
    }

    /// Returns nil if a row has an invalid number or fate. Rows of another length are ignored.
    fileprivate init?(rows: [CeleryValue]) {
        self.init()
        for case .array(let row) in rows where row.count == 4 {
            guard let number = row[0].intValue, let fate = row[2].stringValue.flatMap(FormerJob.Fate.init) else {
                return nil
            }
            self[number] = FormerJob(job: Job(json: row[1]), state: JobState(json: row[3]), fate: fate)
        }
    }
}

extension UnsettledCalls {
    /// Each unsettled attempt as `[call, job, isInDoubt, pins, firstCall]`.
    fileprivate var rows: [CeleryValue] {
        all.map { call, attempt in
            let pins = attempt.pins.map(CeleryValue.map) ?? .null
            return [.int(call), attempt.job.json, .bool(attempt.isInDoubt), pins, .int(attempt.firstCall)]
        }
    }

    /// Returns nil if a row has an invalid call. Rows of another length are ignored.
    fileprivate init?(rows: [CeleryValue]) {
        self.init()
        for case .array(let row) in rows where row.count == 5 {
            guard let call = row[0].intValue else { return nil }
            self[call] = UnsettledCall(
                job: Job(json: row[1]),
                isInDoubt: row[2] == true,
                firstCall: row[4].intValue ?? call,
                pins: row[3].mapValue
            )
        }
    }
}

extension CeleryMap {
    /// Adds the keys under which a process or a job stores the type of its error.
    mutating func store(_ type: ErrorType) {
        self["error_type"] = .string(type.name)
        self["error_bases"] = type.storedBases
    }
}

extension Job {
    fileprivate var json: CeleryValue { [.string(step), item.map(CeleryValue.int) ?? .null] }

    fileprivate init(json: CeleryValue) {
        self.init(json.arrayValue?.first?.stringValue ?? "", item: json.arrayValue?.last?.intValue)
    }
}
