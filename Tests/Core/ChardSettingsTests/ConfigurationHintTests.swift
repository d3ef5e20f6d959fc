import ChardTestSettings
import Testing

@testable import ChardConfig
@testable import ChardSettings

@Suite("Settings errors give a next step and no password")
struct ConfigurationHintTests {
    @Test(
        arguments: [
            ("CELERY_BROKER_URL", "amqp://guest:SEKRET;x@h:1//", "%3B"),
            ("CELERY_BROKER_URL", "amqp://guest:1;SEKRET;x@h:1//", "%3B"),
            ("CELERY_BROKER_URL", "amqp://guest:SEKRET", "the port must be"),
            ("CELERY_BROKER_URL", "host=h password=SEKRET", "not a URL"),
            ("CELERY_RESULT_BACKEND", "sentinel://:SEKRET;x@h:1?master_name=m", "%3B"),
            ("CELERY_RESULT_BACKEND", "sentinel://:1;SEKRET;x@h:1?master_name=m", "%3B"),
            ("CELERY_RESULT_BACKEND", "redis+cluster://:SEKRET x@h:1", "%20"),
        ]
    )
    func splitPassword(variable: String, url: String, hint: String) {
        let found = problems(nil, environment: [variable: url])
        #expect(found.count == 1 && found[0].contains(hint) && !found[0].contains("SEKRET"), "\(found)")
    }

    @Test(
        arguments: [
            ("broker: {url: 'amqp://guest:SEKRET;x@h'}", "%3B"),
            ("broker: {urls: [amqp://guest:SEKRET,x@h]}", "%2C"),
            ("broker: {url: amqp://guest:SEKRET,SEKRET@h}", "put that value in quotes"),
            ("broker: {url:amqp://guest:SEKRET@h}", "broker.url: unknown key; add a space after the colon"),
            ("broker: {password:SEKRET}", "add a space after the colon"),
            ("broker: {password=SEKRET}", "write a colon and a space"),
            ("broker: amqp://guest:SEKRET@h", "broker: {url: \"amqp://…\"}"),
            ("task_acks_late: true", "defaults.delivery"),
            ("defaults: {acks_late: true}", "defaults.delivery"),
            ("CELERY_BROKER_URL: amqp://h", "broker.url"),
            ("task_always_eager: true", "docs/reference/celery-settings.md"),
        ]
    )
    func file(yaml: String, hint: String) {
        let text = problems(yaml).joined(separator: "\n")
        #expect(text.contains(hint) && !text.contains("SEKRET"), "\(text)")
    }

    @Test func aListOfQueuesIsOneProblem() {
        #expect(
            problems("queues: [a, b]") == [
                "queues.yaml:1: queues: must be a map of settings, e.g. queues: {mail: {}, reports: {}}"
            ]
        )
    }
}
