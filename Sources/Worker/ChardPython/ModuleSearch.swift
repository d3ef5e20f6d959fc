import ChardChildProcesses
import Foundation

/// Asks the app's Python whether it has a module, without importing it.
package struct ModuleSearch: Equatable {
    package enum Outcome {
        case found
        case missing
        /// The interpreter cannot be started.
        case noPython
    }

    /// A name as Celery takes it, such as `shop.celery:app`.
    package var name: String
    /// Whether the name may be meant for another program. It then does not count without Celery, or if it matches only
    /// the standard library or a plain folder.
    package var isDoubtful = false

    package init(_ name: String, isDoubtful: Bool = false) {
        self.name = name
        self.isDoubtful = isDoubtful
    }

    private static let script = """
        import os, sys
        from importlib.util import find_spec
        name, folder, is_doubtful = sys.argv[1:]
        first = name.replace(":", ".").partition(".")[0]
        has_celery = find_spec("celery")
        os.chdir(folder)
        sys.path.insert(0, os.getcwd())
        spec = find_spec(first)
        if spec and is_doubtful:
            is_standard = first == "test" or first in getattr(sys, "stdlib_module_names", ())
            spec = has_celery and not is_standard and (spec.origin or first != name)
        sys.exit(not spec)
        """

    /// Runs the interpreter, and blocks the thread until it has exited.
    package func run(interpreter: String?, directory: String = ".") -> Outcome {
        let python = PythonProgram(interpreter: interpreter, arguments: []).interpreter
        let request = SpawnRequest(
            program: python,
            arguments: [python, "-c", Self.script, name, directory, isDoubtful ? "yes" : ""],
            environment: ProcessInfo.processInfo.environment
        )
        guard let status = try? request.runSilently() else { return .noPython }
        return status.isSuccess ? .found : .missing
    }
}
