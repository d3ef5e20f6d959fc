import CeleryWorker
import ChardAdmin
import Foundation
import Testing

@testable import ChardCLI

@Suite("The audit of settings")
struct SecurityAuditTests {
    private func audit(_ yaml: String?) throws -> SecurityAudit { SecurityAudit(try WorkerConfiguration.parse(yaml)) }

    @Test func defaultsGetNotesWithFixes() throws {
        let findings = try audit(nil).messages
        #expect(findings.map(\.subject) == ["signing", "encryption", "control"])
        #expect(findings.allSatisfy { $0.level == .note && !$0.fix.isEmpty })
    }

    @Test func listedControlCommandsPass() throws {
        #expect(try audit("control: {allow: [inspect]}").messages.last?.level == .ok)
    }

    @Test func aKeyThatOthersCanReadIsReportedOnce() throws {
        // Every user can enter /tmp, which is not true of every temporary directory.
        let path = "/tmp/chard-\(UUID().uuidString).key"
        try Data().write(to: URL(fileURLWithPath: path))
        defer { try? FileManager.default.removeItem(atPath: path) }
        var audit = try self.audit(nil)
        audit.listenerKeyPaths = [path, path]
        for (mode, levels) in [(0o644, [SettingsCheck.Level.problem]), (0o640, [])] {
            try FileManager.default.setAttributes([.posixPermissions: mode], ofItemAtPath: path)
            #expect(audit.files.filter { $0.subject == path }.map(\.level) == levels)
        }
    }
}
