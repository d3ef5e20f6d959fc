import ChardClient
import ChardDeadLetters
import ChardMemory
import Testing

struct DeadJobTests {
    @Test func aFullQueueGetsEachDeadLetterOnce() async throws {
        var state = MemoryQueues()
        state.routing.assumesWorkers = false
        let servers = MemoryServers(clock: SystemClock(), broker: state)
        let client = MemoryLink(to: servers).stores().broker.silentClient(name: "test")
        var queue = QueueSettings(name: "q")
        queue.arguments = ["x-max-length": .integer(2), "x-overflow": .string("reject-publish")]
        try await client.perform { [queue] (queues) throws(BrokerError) in try queues.declare(queue) }
        try await client.publish(
            (1...3).map { BrokerMessage(exchange: "", routingKey: "q.dead", properties: [0, 0], body: [$0]) }
        )
        func requeue() async -> (bodies: [UInt8], problem: String?) {
            let order = DeadOrder(queue: "q.dead", selection: .all, deed: .requeue(nil), who: "test")
            let job = DeadJob(id: 1, order: order, deliveryLimit: nil, envelopes: nil)
            await job.run(client) {}
            return (servers.broker { $0.purge("q") }.flatMap(\.message.body), job.progress.problem)
        }
        let first = await requeue()
        let second = await requeue()
        #expect(first.bodies == [1, 2] && first.problem?.contains("queue is full") == true)
        #expect(second.bodies == [3] && second.problem == nil)
        #expect(try await client.status(of: "q.dead")?.messages == 0)
    }
}
