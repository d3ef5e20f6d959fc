import ChardMonitorModel
import Foundation

/// Where the page's own files are, and the libraries that Debian packages.
struct WebAssets: Sendable {
    /// The folder `monitor`.
    let root: String
    var pages: String { root + "/pages" }

    /// The wheel's own copy of Chart.js, or else Debian's libjs-chart.js.
    var chartFolder: String {
        FileManager.default.fileExists(atPath: root + "/chart.js") ? root + "/chart.js" : "/usr/share/javascript/chart.js"
    }

    /// Finds the folder: the setting, `CHARD_MONITOR_ASSETS`, `monitor` here, beside the executable or in its share/chard, or in the
    /// checkout that it was built in.
    init(_ settings: MonitorSettings) throws {
        // Not the first argument, which is a bare name where the program was found by PATH (proc(5)).
        let program = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
        let executable = URL(fileURLWithPath: program ?? CommandLine.arguments[0]).resolvingSymlinksInPath()
            .deletingLastPathComponent()
        var candidates = [settings.assets].compactMap { $0 }
        if candidates.isEmpty {
            candidates = ["monitor", "\(executable.path)/monitor", "\(executable.path)/../share/chard/monitor"]
            var folder = executable
            for _ in 0..<5 {
                folder.deleteLastPathComponent()
                candidates.append("\(folder.path)/monitor")
            }
        }
        guard let found = candidates.first(where: { FileManager.default.fileExists(atPath: "\($0)/pages/layout.html") })
        else {
            let places = settings.assets ?? "\(executable.path)/monitor or \(executable.path)/../share/chard/monitor"
            throw MonitorError(
                "cannot start the monitor: page templates not found in \(places); set monitor.assets to their directory"
            )
        }
        root = found
    }
}
