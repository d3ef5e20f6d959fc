import CeleryProtocol
import ChardChildProcesses
import ChardClient
import ChardServices
import ChardSettings
import Foundation
import Synchronization

/// The Celery app that `-A` names.
package final class PythonApp: Sendable {
    private static let loaded = Mutex<PythonApp?>(nil)
    /// How often the log file is opened again, to follow logrotate as Python's handler does.
    private static let logReopenInterval = Duration.seconds(1)

    /// The app of this process's command line.
    package static var current: PythonApp? { loaded.withLock { $0 } }

    package let program: PythonProgram
    /// The first loader. A reload starts another with an equal manifest.
    package let loader: PythonLoader
    /// Whether the app's tasks replace Swift tasks of the same name.
    package let overridesSwiftTasks: Bool
    /// The watch on the app's files. Nil without `--reload`.
    package let sources: SourceWatch?

    package var manifest: PythonManifest { loader.manifest }

    private init(program: PythonProgram, loader: PythonLoader, overridesSwiftTasks: Bool, sources: SourceWatch?) {
        self.sources = sources
        self.program = program
        self.loader = loader
        self.overridesSwiftTasks = overridesSwiftTasks
    }

    /// Loads the app if the command line names one, and returns the arguments that are left for Chard's parser.
    ///
    /// - Parameter isWorkerProgram: Whether the program is a worker without subcommands. Its own tasks then take
    ///   precedence, so that a task can be ported to Swift while its Python definition stays for senders.
    package static func resolve(_ arguments: [String], isWorkerProgram: Bool = false) throws -> [String] {
        guard let line = PythonCommandLine(arguments) else { return arguments }
        if line.asksForHelp { return line.withoutApp }

        // This blocks on purpose. The main thread exits when `main` first suspends, and would then keep the old user.
        return try blockUntilDone { try await load(line, isWorkerProgram: isWorkerProgram) }
    }

    /// Runs an operation in a task of its own, and blocks this thread until it has ended.
    private static func blockUntilDone(
        _ operation: @escaping @Sendable () async throws -> [String]
    ) throws -> [String] {
        // The initial value is replaced before it is read.
        let result = Mutex<Result<[String], any Error>>(.success([]))
        let isDone = DispatchSemaphore(value: 0)
        Task.detached {
            do {
                let value = try await operation()
                result.withLock { $0 = .success(value) }
            } catch {
                result.withLock { $0 = .failure(error) }
            }
            isDone.signal()
        }
        isDone.wait()
        return try result.withLock { $0 }.get()
    }

    /// Imports the app, makes it `current`, and returns the arguments that are left for Chard's parser.
    private static func load(_ line: PythonCommandLine, isWorkerProgram: Bool) async throws -> [String] {
        let program = PythonProgram(
            interpreter: line.interpreter,
            arguments: isWorkerProgram ? line.asWorker : line.arguments
        )
        // A child of the process pool needs only the settings.
        let isChild = PoolMembership.current != nil
        let isWorker = !isChild && program.arguments.contains("worker")
        // An import may take long, and the worker's own signal handlers come later.
        if isWorker { OwnProcess.exitOnTermination() }

        // The files are watched before the import, so that a change during it is noticed.
        for variable in AppSettings.urlVariables {
            SecretFiles.watch(variable, in: ProcessInfo.processInfo.environment)
        }
        let sources = isWorker && line.asksForReload ? watchSources(of: line) : nil

        let loader = try await start(program, mode: isChild ? .describe : .run, retryingAfter: sources)
        if loader.manifest.isForCelery {
            await loader.exit.wait()
            throw program.handOver()
        }
        if !isChild { try await prepareProcess(loader) }

        let app = PythonApp(program: program, loader: loader, overridesSwiftTasks: !isWorkerProgram, sources: sources)
        app.makeCurrent(buildsMessages: !isChild)
        // A worker program's arguments begin with the `worker` that `asWorker` has added.
        return Array(loader.manifest.arguments.dropFirst(isWorkerProgram ? 1 : 0))
    }

    private static func watchSources(of line: PythonCommandLine) -> SourceWatch {
        let searchPath = ProcessInfo.processInfo.environment["PYTHONPATH"]
        return SourceWatch(directory: line.workingDirectory ?? ".", searchPath: searchPath)
    }

    /// Makes this the app of the process, and the source of its settings.
    ///
    /// - Parameter buildsMessages: Whether the app also builds the messages that the process sends.
    private func makeCurrent(buildsMessages: Bool) {
        Self.loaded.withLock { $0 = self }
        AppSettings.loaded.withLock { $0 = manifest }
        // The app's lines and Chard's own share one log.
        if let name = manifest.timeZone { LogTimeZone.use(name) }
        guard buildsMessages else { return }
        AppSender.connect.withLock { connect in
            connect = { celery in self.connection(for: celery) }
        }
    }

    /// Imports the app. With `--reload`, an error in the app does not end the program, and the import is repeated when
    /// a file changes.
    private static func start(
        _ program: PythonProgram,
        mode: PythonProgram.Mode,
        retryingAfter sources: SourceWatch?
    ) async throws -> PythonLoader {
        guard let sources else { return try await PythonLoader.start(program, mode) }
        while true {
            var loader: PythonLoader?
            do {
                let started = try await PythonLoader.start(program, mode)
                loader = started
                sources.add(started.sources)
                try AppSettings.read(started.manifest)
                return started
            } catch let error where !(error is PythonUsageError) {
                loader?.server.kill()
                StandardError.write("error: \(error)")
                guard await sources.waitForFix() else { throw error }
            }
        }
    }

    /// The app's settings for a queues.yaml, and what could not be carried over.
    package static func export(_ app: String, python: String?) async throws -> (settings: CeleryMap, notes: [String]) {
        let program = PythonProgram(interpreter: python, arguments: ["-A", app])
        let manifest = try await PythonLoader.start(program, .export).manifest
        return (manifest.settings, manifest.notes)
    }

    /// A task's state in the app's own result backend, once it is final or the time is over. Nil if none is stored.
    ///
    /// - Parameter task: The task's name if it is known, because a task may have its own backend.
    package func result(_ id: String, of task: String, waiting time: Duration) async throws -> ResultMeta? {
        // The first import ends now, because it may listen on a port that the second needs.
        if loader.stays { await finishCommand() }
        let arguments = program.arguments + ["--", task, id, "\(time / .seconds(1))"]
        let reader = PythonProgram(interpreter: program.interpreter, arguments: arguments)
        return try await PythonLoader.start(reader, .result).result
    }

    /// Replaces this process with the manifest's `replacement`. Returns only if that cannot be started.
    private static func becomeReplacement(_ loader: PythonLoader) async -> any Error {
        for note in loader.manifest.notes { StandardError.write("note: \(note)") }
        await loader.exit.wait()
        return OwnProcess.replace(with: loader.manifest.replacement)
    }

    /// Applies Celery's daemon options to this process.
    private static func prepareProcess(_ loader: PythonLoader) async throws {
        let manifest = loader.manifest
        if !manifest.replacement.isEmpty { throw await becomeReplacement(loader) }
        if let (user, group, groups) = manifest.user { try OwnProcess.become(user: user, group: group, groups: groups) }
        if let path = manifest.pidFile { try PIDFile.create(path) }
        if let path = manifest.logFile { try redirectLog(to: path) }
    }

    /// Sends standard error to a file, and keeps opening that again for the life of the process.
    private static func redirectLog(to path: String) throws {
        try OwnProcess.redirectErrors(to: path)
        Task {
            while (try? await Task.sleep(for: logReopenInterval)) != nil { try? OwnProcess.redirectErrors(to: path) }
        }
    }
}
