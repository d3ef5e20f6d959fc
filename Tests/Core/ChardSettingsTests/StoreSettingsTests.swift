import CeleryProtocol
import ChardRedis
import ChardTestSettings
import OrderedCollections
import Testing

@testable import ChardConfig
@testable import ChardSettings

@Suite("Where Chard's store is")
struct StoreSettingsTests {
    private func underApp(_ yaml: String) throws -> WorkerConfiguration {
        var settings = try configuration(yaml)
        settings.python = try AppSettings(PythonManifest(["protocol": 2]), fileText: nil)
        return settings
    }

    @Test(arguments: ["redis://h/2", "rediss://u:secret@h/2", "sentinel://a:1;sentinel://b:2/3?master_name=main"])
    func itIsTheAppsBrokerWithoutResultsInRedis(url: String) throws {
        for results in ["", ", result_backend: {url: 'rpc://'}"] {
            let settings = try underApp("{broker: {url: '\(url)', redis: {key_prefix: 'a:'}}\(results)}")
            #expect(settings.isStoreInBroker && settings.resultBackend.url == nil)
            #expect(settings.store.url == settings.broker.urls[0].redis)
            #expect(settings.store.keyPrefix == "a:chard-own:" && settings.store.environmentPrefix == "a:")
        }
    }

    @Test func itStaysInItsEnvironment() throws {
        let settings = try underApp("{environment: staging, broker: {url: 'redis://h'}}")
        #expect(settings.store.keyPrefix == "staging:chard-own:")
    }

    @Test func aResultBackendComesFirst() throws {
        let settings = try underApp("{broker: {url: 'redis://h'}, result_backend: {url: 'redis://r', key_prefix: b}}")
        #expect(!settings.isStoreInBroker && settings.store == settings.resultBackend)
    }

    @Test func thereIsNoneOnRabbitMQWithSeveralURLsOrWithoutAnApp() throws {
        #expect(try underApp("broker: {url: 'amqp://h'}").store.url == nil)
        #expect(try underApp("broker: {url: 'redis://a;redis://b'}").store.url == nil)
        #expect(try configuration("broker: {url: 'redis://h'}").store.url == nil)
    }
}
