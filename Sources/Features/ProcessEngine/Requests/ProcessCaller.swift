import CeleryProtocol
import OrderedCollections

/// A start task that waits for the end of its process, possibly as part of a chain or chord.
struct ProcessCaller: Sendable {
    /// The task ID.
    let id: String
    /// A hash of the canvas, which distinguishes a redelivery from another canvas with the same task ID. It is empty
    /// without a canvas.
    let fingerprint: String
    let storesResult: Bool
    /// The options that put another task in the start's position in its canvas. They are nil once the canvas has
    /// continued.
    var canvas: CeleryMap?
    var isNotified = false

    /// A caller that only reads the stored result.
    init(id: String) {
        self.id = id
        fingerprint = ""
        storesResult = true
    }

    /// The caller of a start message. Returns nil if a stored result is all that the message needs.
    ///
    /// - Parameter needsReply: Whether results are sent to the caller's reply queue (`rpc://`).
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
        var options = CeleryMap()
        for case (let name, let value?) in fields {
            options[name] = value
        }
        canvas = options
        fingerprint = TaskID.named(String(decoding: JSONWriter.bytes(.map(options)), as: UTF8.self))
    }

    func isSame(as other: ProcessCaller) -> Bool { id == other.id && fingerprint == other.fingerprint }

    /// The task that takes the start's position, so that a worker continues the canvas as for any other task.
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
            "id": .string(id),
            "fingerprint": .string(fingerprint),
            "stores": .bool(storesResult),
            "canvas": canvas.map(CeleryValue.map) ?? .null,
            "notified": .bool(isNotified),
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
