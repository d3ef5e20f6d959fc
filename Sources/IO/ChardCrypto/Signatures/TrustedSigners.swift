import ChardIO
import Synchronization

/// The certificates whose signatures are accepted.
///
/// An added file is trusted at once, and a removed one stays trusted for at most a second.
package final class TrustedSigners: Sendable {
    /// The result of verifying a signature.
    package enum Verdict: Sendable, Hashable {
        case valid
        case unknownSigner
        case expiredCertificate
        case invalid
    }

    private struct Entry {
        /// The state of the file when the certificate was read from it.
        let version: SigningFile
        let certificate: SignerCertificate
    }

    private struct State {
        /// The certificates, by the path of their file.
        var files: [String: Entry] = [:]
        /// The certificates, by ID. Self-signed certificates may share an ID.
        var byID: [String: [SignerCertificate]] = [:]
        var nextCheck = MonotonicTime(nanoseconds: 0)
        /// Since when the path has matched no file at all.
        var missingSince: MonotonicTime?
    }

    private let path: String
    private let gracePeriod: Duration
    private let state = Mutex(State())

    /// - Parameters:
    ///   - path: A file, a folder or a glob pattern.
    ///   - gracePeriod: How long all files may be missing, as while their folder is replaced, before nobody is trusted.
    package init(path: String, gracePeriod: Duration = .seconds(10)) throws(SigningError) {
        self.path = path
        self.gracePeriod = gracePeriod
        let files = SigningFile.all(at: path)
        guard !files.isEmpty else { throw SigningError("there is no certificate in \(path)") }
        // An unusable file is an error now, while `refresh` skips it.
        for file in files { _ = try file.parsed { try SignerCertificate(pem: $0) } }
        // Looking up an unknown ID loads the certificates.
        _ = certificates(of: "")
    }

    package func contains(_ id: String) -> Bool { !certificates(of: id).isEmpty }

    package func verify(_ signature: MessageSignature, of bytes: [UInt8], _ digest: SignatureDigest) -> Verdict {
        let candidates = certificates(of: signature.signer)
        guard !candidates.isEmpty else { return .unknownSigner }
        let matching = candidates.filter { $0.key.isValid(signature.bytes, of: bytes, digest) }
        guard !matching.isEmpty else { return .invalid }
        return matching.contains { WallClock.seconds < $0.expiry } ? .valid : .expiredCertificate
    }

    /// Looks up certificates. The files are checked for changes once a second, and whenever the ID is unknown.
    private func certificates(of id: String) -> [SignerCertificate] {
        state.withLock { state in
            let now = MonotonicTime.now
            if now >= state.nextCheck || state.byID[id] == nil {
                state.nextCheck = now.advanced(by: .seconds(1))
                refresh(&state)
            }
            return state.byID[id] ?? []
        }
    }

    /// Reads the files that have changed. A file that is half written keeps its previous certificate.
    private func refresh(_ state: inout State) {
        let files = SigningFile.all(at: path)
        if files.isEmpty {
            state.missingSince = state.missingSince ?? .now
        } else {
            state.missingSince = nil
        }
        if let since = state.missingSince, .now < since.advanced(by: gracePeriod) { return }

        let previous = exchange(&state.files, with: [:])
        for file in files {
            var entry = previous[file.path]
            if entry?.version != file, let certificate = try? file.parsed(by: { try SignerCertificate(pem: $0) }) {
                entry = Entry(version: file, certificate: certificate)
            }
            state.files[file.path] = entry
        }
        state.byID = Dictionary(grouping: state.files.values.map(\.certificate), by: \.id)
    }
}
