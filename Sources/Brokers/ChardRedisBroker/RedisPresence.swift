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
    /// Arguments: the start of the keys `held`, `unacked`, and the queue's lists.
    /// After a rollback, Celery's workers restore messages and leave `held` as it is.
    private static let abandonedScript = RedisScript(
        """
        local lists = {}
        for i = 3, #ARGV do lists[ARGV[i]] = true end
        for _, id in ipairs(redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', (redis.call('TIME')[1] + 1) .. '000')) do
          local held = redis.call('HGETALL', ARGV[1] .. id)
          for i = 1, #held, 2 do
            if lists[held[i + 1]] and redis.call('HEXISTS', ARGV[2], held[i]) == 1 then return 1 end
          end
        end
        return 0
        """
    )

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
        var call = ScriptCall(Self.abandonedScript, keys.own + "held:", keys.unacked)
        for list in keys.lists(of: queue) { call.add(list) }
        return try link.call(call, "looking for abandoned messages of queue \(queue)").integer == 1
    }
}
