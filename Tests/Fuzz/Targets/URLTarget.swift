import ChardAMQP
import ChardHTTP
import ChardIO
import ChardPostgres
import ChardRedis

/// Connection URLs, and the text that is logged for them or for their errors. Nothing is connected to.
enum URLTarget {
    static func run(_ bytes: [UInt8]) {
        let text = String(decoding: bytes, as: UTF8.self)
        describe { try BrokerURL.list(text) }
        describe { try RedisURL(text) }
        describe { try PostgresURL(text) }
        describe { try ConsulURL(text) }
        describe { try ManagementURL(text) }
        let password = (try? URLParts("amqp://user:\(URLParts.encode(text))@host"))?.password ?? ""
        precondition(password.utf8.elementsEqual(text.utf8), "a percent-encoded password does not round-trip")
    }

    private static func describe(_ parse: () throws -> any CustomStringConvertible) {
        do { _ = try parse().description } catch { _ = "\(error)" }
    }
}
