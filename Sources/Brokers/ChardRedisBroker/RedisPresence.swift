import CeleryProtocol
import ChardRedis

/// Finds the workers that Redis's count of consumers leaves out. The `QueueAccess` of a Redis broker conforms to it.
package protocol RedisPresence {
    /// Sends a broadcast, and returns how many connections have received it. Celery's workers leave no other trace.
    func countReceivers(of message: BrokerMessage) throws(BrokerError) -> Int

    /// Whether a worker whose lease has ended still holds messages of the queue. They will return to it.
    func hasAbandonedMessages(in queue: String) throws(BrokerError) -> Bool
}

extension RedisQueues: RedisPresence {
    func countReceivers(of message: BrokerMessage) throws(BrokerError) -> Int {
        let link = try publisher().link
        let route = DeliveryInfo(exchange: message.exchange, routingKey: message.routingKey)
        var json: [UInt8] = []
        KombuMessage.write(properties: message.properties, body: message.body, route, tag: TaskID.make(), into: &json)
        let channel = link.broker.keys.channel(of: message.exchange, key: message.routingKey)
        return try link.call(RedisCommand("PUBLISH", channel, json), "counting workers").integer ?? 0
    }

    func hasAbandonedMessages(in queue: String) throws(BrokerError) -> Bool {
        let link = try publisher().link
        let keys = link.broker.keys
        var call = ScriptCall(link.broker.scripts.hasAbandonedMessages, keys.own + "held:", keys.unacked)
        for list in keys.lists(of: queue) { call.add(list) }
        return try link.call(call, "looking for abandoned messages of queue \(queue)").integer == 1
    }
}
