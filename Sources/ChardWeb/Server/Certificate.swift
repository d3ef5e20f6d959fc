import ChardIO
import Foundation
import Logging
import Synchronization

/// The certificate that connections get, read again when its files change: looked at by new connections, at most once a
/// second. What can't be used, as one file that was replaced before the other, leaves the one before in use.
package final class Certificate: Sendable {
    private struct Stamp: Hashable {
        /// Behind links, which are what is replaced in a Kubernetes secret.
        var path: String
        var changed: Date
        var size: UInt64
        var number: UInt64
    }

    private struct State {
        var used: TLSContext
        /// Of the files that were read last, whether they could be used or not.
        var stamps: [Stamp?]
        var looked: Double
    }

    private let files: (certificate: String, key: String)
    /// The name of the server, for the log.
    private let name: String
    private let logger: Logger
    private let state: Mutex<State>

    /// - Throws: `WebError` when the files can't be used.
    package init(_ files: (certificate: String, key: String), name: String, logger: Logger) throws {
        self.files = files
        self.name = name
        self.logger = logger
        let stamps = Self.stamps(files)
        state = Mutex(State(used: try Self.read(files), stamps: stamps, looked: WallClock.seconds))
    }

    /// For a connection that begins now.
    package func current() -> TLSContext {
        state.withLock { state in
            let now = WallClock.seconds
            guard abs(now - state.looked) >= 1 else { return state.used }
            state.looked = now
            let stamps = Self.stamps(files)
            guard stamps != state.stamps else { return state.used }
            state.stamps = stamps
            do {
                state.used = try Self.read(files)
                logger.notice("\(name): reloaded the certificate \(files.certificate) for new connections")
            } catch {
                logger.error("\(name): still using the previous certificate: \(error)")
            }
            return state.used
        }
    }

    private static func read(_ files: (certificate: String, key: String)) throws -> TLSContext {
        do {
            return try TLSContext(certificatePath: files.certificate, keyPath: files.key)
        } catch {
            throw WebError(
                "cannot load \(files.certificate) and \(files.key): \(error); "
                    + "they must be a matching certificate and key in PEM format"
            )
        }
    }

    private static func stamps(_ files: (certificate: String, key: String)) -> [Stamp?] {
        [files.certificate, files.key].map { path in
            let path = URL(fileURLWithPath: path).resolvingSymlinksInPath().path
            guard let facts = try? FileManager.default.attributesOfItem(atPath: path),
                let changed = facts[.modificationDate] as? Date
            else { return nil }
            func number(_ key: FileAttributeKey) -> UInt64 { (facts[key] as? NSNumber)?.uint64Value ?? 0 }
            return Stamp(path: path, changed: changed, size: number(.size), number: number(.systemFileNumber))
        }
    }
}
