import ArgumentParser
import CeleryMonitor

/// `chard monitor hash-password`: what the settings hold instead of a password.
struct MonitorHashPassword: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hash-password",
        abstract: "Read a password from standard input and print its hash for monitor.access.users."
    )

    func run() throws {
        guard let password = readLine(strippingNewline: true), !password.isEmpty else {
            throw ValidationError(
                "cannot hash the password: standard input is empty; pass the password on standard input"
            )
        }
        print(try MonitorPassword.hash(password))
    }
}
