/// Why the monitor can't run, in one line for a person.
package struct MonitorError: Error, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
