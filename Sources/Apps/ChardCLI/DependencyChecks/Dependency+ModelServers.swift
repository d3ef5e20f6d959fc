import CeleryMonitor
import CeleryWorker
import ChardAIClients
import ChardAlerts
import ChardBuiltinTasks
import ChardInference

extension Dependency {
    /// One dependency for each model server of `inference.instances`. Its check asks the server to list its models.
    static func modelServers(_ configuration: WorkerConfiguration) -> [Dependency] {
        let settings = configuration.section(InferenceSettings.self).service
        // The instances that Consul discovers replace those in the settings.
        guard configuration.consul.discover.inference == nil else { return [] }

        return settings.instances.enumerated().map { number, instance in
            let client = instance.server(settings.limits)
            let subject = "The model server \(instance.address)"
            let advice = "Check that it is running and that inference.instances is correct."
            var dependency = Dependency(
                ID("inference:\(instance.address)"),
                settings.instances.count == 1 ? "Model server" : "Model server \(number + 1)",
                server: Server(address: instance.address, subject: subject, advice: advice)
            ) {
                do {
                    let count = try await client.models().count
                    return .ok(count == 1 ? "1 model" : "\(count) models")
                } catch let error as ModelServerError {
                    guard case .unauthorized = error else { throw error }
                    let advice = "Check its key in inference.instances. \(DependencyCondition.reason(error))"
                    return .failing("access denied", "\(subject) denies access.", advice: advice)
                }
            }
            dependency.isRedundant = settings.instances.count > 1
            return dependency
        }
    }
}
