import ChardChildProcesses
import ChardSettings

extension AppSettings {
    /// The request that starts the app for the gateway. Nil if no app is loaded.
    ///
    /// - Parameter other: The name and the URLs of an environment that is not the gateway's own.
    package func gatewayRequest(in other: (name: String, broker: String?, results: String?)?) -> SpawnRequest? {
        guard var request = PythonApp.current?.program.request(.gateway) else { return nil }
        guard let other else { return request }
        request.environment[DeploymentEnvironment.variable] = other.name
        // If the app's backend is not Redis, the results URL names only Chard's own Redis, so the app does not get it.
        let urls = [other.broker, backend.url == nil ? nil : other.results]
        for (variable, url) in zip(Self.urlVariables, urls) {
            guard let url else { continue }
            request.environment[variable] = url
            request.environment[variable + ConfigKeys.fileSuffix] = nil
        }
        return request
    }

    /// Whether queues.yaml, a secret's file or the program itself has changed since startup.
    package func haveFilesChanged(_ file: String?) -> Bool {
        let path = file ?? "\(manifest.workingDirectory ?? ".")/queues.yaml"
        return (try? SettingsFile.contents(of: path)) != fileText || SecretFiles.changed != nil
            || ProcessImage.isReplaced
    }
}
