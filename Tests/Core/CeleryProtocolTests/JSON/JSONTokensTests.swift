import CeleryProtocol
import Testing

@Suite struct JSONTokensTests {
    private func tokens(of text: String) -> [String] {
        let bytes = Array(text.utf8)
        return JSONTokens(bytes).map { String(decoding: bytes[$0], as: UTF8.self) }
    }

    private func members(of text: String) -> [String] {
        let bytes = Array(text.utf8)
        var members: [String] = []
        JSONTokens(bytes).forEachMember { name, value in
            members.append(String(decoding: bytes[name] + "=".utf8 + bytes[value], as: UTF8.self))
        }
        return members
    }

    @Test func punctuationInsideAStringIsText() {
        #expect(
            tokens(of: #" {"a\",]": [-1.5e3,null]}"#) == ["{", #""a\",]""#, ":", "[", "-1.5e3", ",", "null", "]", "}"]
        )
    }

    @Test(arguments: [#""open"#, #""open\"#, "what?"])
    func invalidTextEndsAtItsLastByte(text: String) {
        #expect(tokens(of: text) == [text])
    }

    @Test func onlyTheOutermostObjectHasMembers() {
        #expect(members(of: #"{"a": {"b": 1},"c":[2,3] }"#) == [#""a"= {"b": 1}"#, #""c"=[2,3] "#])
        #expect(members(of: #"[{"a": 1}, 2]"#).isEmpty)
        #expect(members(of: "{}").isEmpty)
    }
}
