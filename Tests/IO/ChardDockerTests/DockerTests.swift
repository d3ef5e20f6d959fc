import Foundation
import Testing

@testable import ChardDocker
@testable import ChardHTTP
@testable import ChardIO

@Suite("Docker's API")
struct DockerTests {
    @Test(arguments: [
        ("unix:///var/run/docker.sock", false, "unix:///var/run/docker.sock", "http://docker"),
        ("tcp://manager", false, "http://manager:2375", "http://manager:2375"),
        ("tcp://manager", true, "https://manager:2376", "https://manager:2376"),
        ("https://[::1]:1", false, "https://[::1]:1", "https://[::1]:1"),
    ])
    func itsAddress(text: String, tls: Bool, description: String, root: String) throws {
        let url = try DockerURL(text, tls: tls)
        #expect(url.description == description && url.root == root)
    }

    @Test(arguments: ["unix://", "unix://host/path", "ftp://host", "tcp://user@host", "tcp://host/path", "docker"])
    func whatIsNone(text: String) { #expect(throws: ConnectionURLError.self) { try DockerURL(text) } }

    @Test func aServiceKeepsWhatNobodyKnowsHere() throws {
        let text = """
            {"ID": "x", "Version": {"Index": 7}, "UpdateStatus": {"State": "paused"}, "Spec": {"Name": "s", "New": [1.5, null],
             "Mode": {"Replicated": {"Replicas": 3}}, "TaskTemplate": {"ForceUpdate": 2, "Resources": {"Limits":
             {"NanoCPUs": 500000000}}, "ContainerSpec": {"StopGracePeriod": 90000000000}}}}
            """
        let service = try #require(DockerService(try JSONDecoder().decode(JSONValue.self, from: Data(text.utf8))))
        #expect(service.replicas == 3 && service.cpuLimit == 0.5 && service.stopGracePeriod == 90 && service.isUpdating)
        let spec = service.spec(replicas: 5)
        #expect(spec["New"] == .array([.number(1.5), .null]) && spec["TaskTemplate"]?["ForceUpdate"] == .integer(2))
        #expect(spec["Mode"] == .object(["Replicated": .object(["Replicas": .integer(5)])]))
    }

    @Test func aGlobalServiceHasNoReplicas() throws {
        let text = #"{"ID": "x", "Version": {"Index": 7}, "Spec": {"Name": "s", "Mode": {"Global": {}}}}"#
        let service = try #require(DockerService(try JSONDecoder().decode(JSONValue.self, from: Data(text.utf8))))
        #expect(service.replicas == nil && service.stopGracePeriod == 10)
    }
}
