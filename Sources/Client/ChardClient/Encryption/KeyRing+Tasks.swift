import CeleryProtocol
import ChardCrypto
import ChardIO
import OrderedCollections

/// Encrypts the copies of arguments and results that travel outside a message's body: in headers, events, replies and
/// key names.
extension KeyRing {
    /// Encrypts an `argsrepr` or a `kwargsrepr`. Empty arguments are common and reveal nothing, so they stay readable.
    package func hiding(arguments text: String) -> String {
        let isEmpty = text.utf8.count <= 2 && ["", "()", "[]", "{}"].contains(text)
        return isEmpty ? text : encryptOnce(text)
    }

    package func hiding(_ task: TaskEvent.Description) -> TaskEvent.Description {
        var task = task
        task.args = hiding(arguments: task.args)
        task.kwargs = hiding(arguments: task.kwargs)
        return task
    }

    package func hiding(_ event: TaskEvent) -> TaskEvent {
        switch event {
        case .sent(let task, let queue, let exchange, let key):
            .sent(hiding(task), queue: queue, exchange: exchange, routingKey: key)
        case .received(let task): .received(hiding(task))
        case .succeeded(let result, let runtime): .succeeded(result: encrypt(result), runtime: runtime)
        case .failed(let exception, let traceback):
            .failed(exception: encrypt(exception), traceback: traceback.map { encrypt($0) })
        case .retried(let exception, let traceback):
            .retried(exception: encrypt(exception), traceback: encrypt(traceback))
        case .started, .revoked, .rejected, .cancelled: event
        }
    }

    /// Encrypts the sensitive fields of any other event about a task. Events that name no task are unchanged.
    package func hiding(_ fields: CeleryMap) -> CeleryMap {
        fields["uuid"] == nil ? fields : EncryptedFields.mapping(fields) { encrypt($0) }
    }

    /// Hashes the arguments in the key of a unique or debounced task. The key is the task's name, a tab and its
    /// arguments.
    package func hiding(claim key: String) -> String {
        let taskName = key.prefix { $0 != "\t" }
        let digest = Digest.hex(hash(Array(key.utf8)).prefix(16))
        return "\(taskName)\t#\(digest)"
    }
}

/// The fields of events and control replies that may be encrypted.
enum EncryptedFields {
    private static let names = ["args", "kwargs", "result", "exception", "traceback", "message"]

    static func revealed(event: CeleryMap) -> CeleryMap { mapping(event, Ciphertext.revealed) }

    /// Decrypts the arguments in each description of a task.
    static func revealed(reply: CeleryValue) -> CeleryValue {
        switch reply {
        case .array(let items): .array(items.map { revealed(reply: $0) })
        case .map(let map) where map["delivery_info"] != nil: .map(revealed(event: map))
        case .map(let map): .map(map.mapValues { revealed(reply: $0) })
        default: reply
        }
    }

    /// Applies `change` to each of the fields that is present and is a string.
    fileprivate static func mapping(_ fields: CeleryMap, _ change: (String) -> String) -> CeleryMap {
        var fields = fields
        for name in names {
            if case .string(let text) = fields[name] { fields[name] = .string(change(text)) }
        }
        return fields
    }
}
