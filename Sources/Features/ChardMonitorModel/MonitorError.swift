/// Why the monitor cannot run, in one line.
package struct MonitorError: Error, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
