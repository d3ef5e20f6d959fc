import ChardIO

/// What RabbitMQ accepts as the name of a queue and of the exchange beside it.
package enum QueueNames {
    /// What AMQP's short strings hold.
    private static let longest = 255
    /// `.dead` must fit as well.
    static let maxBytes = longest - ".dead".utf8.count

    /// Why the name can't be used, or nil.
    package static func objection(to name: String) -> String? {
        if name.isEmpty { return "a queue's name must not be empty" }
        if name.utf8.count > maxBytes { return "a queue's name must be at most \(maxBytes) bytes long" }
        if name.hasPrefix("amq.") { return "names that start with amq. are reserved by RabbitMQ" }
        return nil
    }

    /// A name for something that belongs to `subject`; where the two are too long together, a hash stands for it.
    package static func fitting(_ prefix: String, _ subject: String) -> String {
        guard prefix.utf8.count + subject.utf8.count > longest else { return prefix + subject }
        return prefix + Digest.hex(Digest.sha256(Array(subject.utf8)))
    }

    static func check(_ name: String, reader: SettingsReader, key: ConfigKey) {
        if let objection = objection(to: name) { reader.problem(objection, key) }
    }
}
