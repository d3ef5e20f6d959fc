import ChardChildProcesses
import ChardSettings

/// Passes the container's limits to `_launcher/container.py`, which derives the default concurrency.
///
/// A reload gets the numbers of the first import. A different concurrency would turn it into a restart.
enum PythonContainer {
    static let variable = "_CHARD_CONTAINER"

    private static let limits = (cpu: ControlGroup.own.cpuLimit, memory: ControlGroup.own.memoryLimit)

    /// The value of the variable. Nil if there is nothing to pass.
    static var text: String? {
        let appSize = PythonApp.current?.manifest.container.appSize
        let fields = [
            limits.cpu.map { "cpu=\($0)" },
            limits.memory.map { "memory=\($0)" },
            appSize.map { "app_size=\($0)" },
        ].compactMap(\.self)
        return fields.isEmpty ? nil : fields.joined(separator: " ")
    }
}
