import CeleryWorker
import OrderedCollections

/// The tasks through which any Celery client reaches sessions, agent states, model weights and metrics.
enum StateTasks {
    static func register(in celery: Celery) {
        DocumentTasks<SessionKind>.register(in: celery)
        DocumentTasks<AgentKind>.register(in: celery)
        registerWeights(in: celery)
        registerMetrics(in: celery)
    }

    private static func registerWeights(in celery: Celery) {
        celery.register(state: "chard.weights.store", ["data"], keywords: ["name", "ttl"]) { arguments, context in
            let name = try arguments.id("name")
            let data = try arguments.bytes("data")
            let info = try await context.models.store(name, data, ttl: arguments.seconds("ttl"))
            return .map(StateValues.weights(name, version: info.version, size: info.size))
        }

        celery.register(state: "chard.weights.load", keywords: ["name"]) { arguments, context in
            let name = try arguments.id("name")
            guard let weights = try await context.models.load(name) else { return .null }
            var fields = StateValues.weights(name, version: weights.version, size: weights.value.count)
            fields["data"] = .bytes(weights.value)
            return .map(fields)
        }

        celery.register(state: "chard.weights.info", keywords: ["name"]) { arguments, context in
            guard let info = try await context.models.info(arguments.id("name")) else { return .null }
            return .map(StateValues.weights(info.name, version: info.version, size: info.size))
        }

        celery.register(state: "chard.weights.delete", keywords: ["name"]) { arguments, context in
            .bool(try await context.models.delete(arguments.id("name")))
        }
    }

    private static func registerMetrics(in celery: Celery) {
        let metricKeywords = ["service", "name"]

        celery.register(state: "chard.metric.increment", keywords: metricKeywords + ["by"]) { arguments, context in
            let service = try arguments.id("service")
            let name = try arguments.id("name")
            try context.metrics.increment(service: service, name: name, by: arguments.integer("by") ?? 1)
            // After a failure the worker still has the count and writes it later, so a retry would count twice.
            try? await context.metrics.flush()
            return .null
        }

        celery.register(state: "chard.metric.read", keywords: metricKeywords) { arguments, context in
            let reading = try await context.metrics.read(service: arguments.id("service"), name: arguments.id("name"))
            return StateValues.metric(total: reading.total, nodes: reading.nodes)
        }

        celery.register(state: "chard.metric.delete", keywords: metricKeywords) { arguments, context in
            .bool(try await context.metrics.delete(service: arguments.id("service"), name: arguments.id("name")))
        }
    }
}
