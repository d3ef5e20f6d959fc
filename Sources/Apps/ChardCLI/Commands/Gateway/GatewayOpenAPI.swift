import ArgumentParser
import CeleryWorker
import ChardGateway

/// `chard gateway openapi`: the API's description, for generating clients without a running gateway.
struct GatewayOpenAPI: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "openapi",
        abstract: "Print the gateway's OpenAPI document."
    )

    func run() { print(String(decoding: JSONWriter.bytes(OpenAPI.document()), as: UTF8.self)) }
}
