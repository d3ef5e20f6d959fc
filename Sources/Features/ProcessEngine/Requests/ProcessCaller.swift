import CeleryProtocol
import OrderedCollections

/// A start task that waits for the end of its process, possibly as part of a chain or chord.
struct ProcessCaller: Sendable {
    /// The task ID.
    let id: String
    /// Distinguishes a redelivery from another canvas with the same task ID. Empty without a canvas.
    let fingerprint: String
    let storesResult: Bool
    /// The options that put a task in the start's place in its canvas. nil once the canvas has continued.
    var canvas: CeleryMap?
    var isNotified = false

    /// A caller that only reads the stored result.
    init(id: String) { (self.id, fingerprint, storesResult) = (id, "", true) }

    /// - Parameter needsReply: Whether results are sent to the caller's reply queue (`rpc://`).
    /// - Returns: nil if a stored result is all that the message needs.
    init?(_ message: TaskMessage, needsReply: Bool) throws {
        guard message.body.hasEmbed || needsReply else { return nil }
        let embed = try message.body.embed
        guard !embed.isEmpty || needsReply else { return nil }
        id = message.id
        storesResult = message.ignoreResult != true
        let fields: [(String, CeleryValue?)] = [
            ("link", .array(embed.callbacks.map(\.celeryValue))),
            ("link_error", .array(embed.errbacks.map(\.celeryValue))),
            ("chain", .array(embed.chain.map(\.celeryValue))),
            ("chord", embed.chord?.celeryValue),
            ("group_id", message.group.map(CeleryValue.string)),
            ("group_index", message.groupIndex.map(CeleryValue.int)),
            ("root_id", message.rootID.map(CeleryValue.string)),
            ("parent_id", message.parentID.map(CeleryValue.string)),
            ("reply_to", message.replyTo.map(CeleryValue.string)),
            ("priority", .int(Int(message.priority))),
        ]
        let options = CeleryMap(fields.compactMap { name, value in value.map { (name, $0) } }) { $1 }
        canvas = options
        fingerprint = TaskID.named(String(decoding: JSONWriter.bytes(.map(options)), as: UTF8.self))
    }

    func isSame(as other: ProcessCaller) -> Bool { id == other.id && fingerprint == other.fingerprint }

    /// The task that takes the start's place, so that a worker continues the canvas as for any other task.
    func continuation(_ end: Result<CeleryValue, ExceptionRecord>, storesResult: Bool) -> Signature? {
        guard var options = canvas else { return nil }
        options["task_id"] = .string(id)
        options["queue"] = .string(ProcessMessage.queue)
        options["ignore_result"] = .bool(!storesResult)
        let args: [CeleryValue] =
            switch end {
            case .success(let output): [output]
            case .failure(let error): [.null, error.value]
            }
        return Signature(ProcessEnd.name, args: args, options: options)
    }

    var json: CeleryValue {
        [
            "id": .string(id), "fingerprint": .string(fingerprint), "stores": .bool(storesResult),
            "canvas": canvas.map(CeleryValue.map) ?? .null, "notified": .bool(isNotified),
        ]
    }

    init(json: CeleryValue) {
        id = json["id"]?.stringValue ?? ""
        fingerprint = json["fingerprint"]?.stringValue ?? ""
        storesResult = json["stores"] == true
        isNotified = json["notified"] == true
        canvas = json["canvas"]?.mapValue
    }
}
