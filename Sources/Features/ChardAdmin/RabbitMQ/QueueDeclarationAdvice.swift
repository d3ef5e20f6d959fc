import ChardHTTP
import ChardRabbitMQManagement

/// What Celery clients must set so that their declaration of a queue matches the queue that is there.
///
/// Celery declares the queue it publishes to, by default durable, classic and without arguments; a difference closes
/// its channel with 406 (`celery/app/amqp.py` Queues, `kombu/entity.py` Queue.queue_declare).
package enum QueueDeclarationAdvice {
    /// What to set; nil when a plain client is right.
    ///
    /// - Parameter defaultType: That of the virtual host, which RabbitMQ gives to queues declared without one.
    package static func line(for queue: RabbitMQManagement.Queue, defaultType: String? = nil) -> String? {
        let arguments = queue.declaredArguments(defaultType: defaultType)
        if queue.durable, !queue.autoDelete, arguments.count < 2 {
            switch arguments.first {
            case nil: return nil
            case ("x-queue-type", .string(let type))?:
                return "task_default_queue_type = '\(type)' and, for queues that only task_routes names, "
                    + "task_create_missing_queue_type = '\(type)'"
            case ("x-max-priority", .integer(let most))?: return "task_queue_max_priority = \(most)"
            default: break
            }
        }
        var options: [String] = []
        if queue.autoDelete { options.append("auto_delete=True") }
        if !queue.durable { options.append("durable=False") }
        if !arguments.isEmpty {
            let pairs = arguments.sorted { $0.key < $1.key }.map { "'\($0.key)': \(python($0.value))" }
            options.append("queue_arguments={\(pairs.joined(separator: ", "))}")
        }
        return "Queue('\(queue.name)', …, \(options.joined(separator: ", "))) in task_queues"
    }

    private static func python(_ value: JSONValue) -> String {
        switch value {
        case .null: "None"
        case .bool(let flag): flag ? "True" : "False"
        case .string(let text): "'\(text)'"
        default: value.description
        }
    }
}

extension RabbitMQManagement.Queue {
    /// Its arguments as a client must declare them.
    ///
    /// - Parameter defaultType: What RabbitMQ assumes without `x-queue-type`; nil: classic.
    package func declaredArguments(defaultType: String? = nil) -> [String: JSONValue] {
        var declared = arguments
        let type = declared["x-queue-type"] ?? .string("classic")
        declared["x-queue-type"] = type == .string(defaultType ?? "classic") ? nil : type
        return declared
    }
}
