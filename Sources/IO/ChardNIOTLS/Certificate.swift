import ChardIO
import Foundation
import Logging
import Synchronization

/// A server's certificate and its CA for clients. New connections check the files for changes, at most once a second.
///
/// Unusable files, such as a certificate that was replaced before its key, leave the previous ones in use.
package final class Certificate: Sendable {
    private struct State {
        var context: TLSContext
        /// The versions of the files that were read last, whether they could be used or not.
        var stamps: [FileStamp?]
        /// When the files were last checked, in seconds since 1970.
        var lastCheck: Double
    }

    private let settings: TLSSettings
    /// The server's section in the settings.
    private let name: String
    private let logger: Logger
    private let state: Mutex<State>

    /// - Throws: `TLSError` if the files cannot be used.
    package init(_ settings: TLSSettings, name: String, logger: Logger) throws {
        self.settings = settings
        self.name = name
        self.logger = logger
        let stamps = Self.stamps(settings)
        state = Mutex(State(context: try Self.read(settings, name), stamps: stamps, lastCheck: WallClock.seconds))
    }

    /// The context for a new connection. The files are read again first if they have changed.
    package func current() -> TLSContext {
        state.withLock { state in
            let now = WallClock.seconds
            guard abs(now - state.lastCheck) >= 1 else { return state.context }
            state.lastCheck = now

            let stamps = Self.stamps(settings)
            guard stamps != state.stamps else { return state.context }
            state.stamps = stamps

            do {
                state.context = try Self.read(settings, name)
                logger.notice("\(name): reloaded the certificate \(settings.certificatePath ?? "") for new connections")
            } catch {
                logger.error("\(name): still using the previous certificate: \(error)")
            }
            return state.context
        }
    }

    /// Reads the files of the server with this name.
    ///
    /// - Throws: A `TLSError` that says how to fix them.
    package static func read(_ settings: TLSSettings, _ name: String) throws(TLSError) -> TLSContext {
        do {
            return try TLSContext(server: settings)
        } catch {
            switch error.cause {
            case .authority: throw TLSError("cannot load \(error); \(name).tls.ca must contain the clients' CA")
            case .refusal:
                throw TLSError(
                    "cannot use \(error); set \(name).tls.certificate and \(name).tls.key, "
                        + "or set \(name).tls.enabled: false for plain HTTP"
                )
            default:
                throw TLSError(
                    "cannot load \(settings.certificatePath ?? "") and \(settings.keyPath ?? ""): \(error); "
                        + "they must be a matching certificate and key in PEM format"
                )
            }
        }
    }

    private static func stamps(_ settings: TLSSettings) -> [FileStamp?] {
        let paths = [settings.certificatePath, settings.keyPath, settings.authorityPath]
        return paths.map { $0.flatMap(FileStamp.init) }
    }
}
