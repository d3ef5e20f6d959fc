import CeleryWorker
import ChardAIClients
import ChardBuiltinTasks
import ChardInference

/// Checks that a model server has `inference.embedding_model`.
enum EmbeddingModelCheck {
    /// Describes the problem if every server lacks the model. Returns nil if one has it, or if one does not respond.
    static func problem(_ configuration: WorkerConfiguration) async -> String? {
        let settings = configuration.section(InferenceSettings.self)
        guard let model = settings.embeddingModel, !settings.service.instances.isEmpty,
            configuration.consul.discover.inference == nil
        else { return nil }

        for instance in settings.service.instances {
            guard let models = try? await instance.server(settings.service.limits).models() else { return nil }
            if models.contains(where: { ModelName.key($0) == ModelName.key(model) }) { return nil }
        }
        return "no model server has \(model); install it there, or correct inference.embedding_model"
    }
}
