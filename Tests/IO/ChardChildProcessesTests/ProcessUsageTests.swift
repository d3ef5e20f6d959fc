import Foundation
import Testing

@testable import ChardChildProcesses

@Suite struct ProcessUsageTests {
    @Test func onlyUntouchedCodeIsLetGo() {
        let mappings = """
            1000-3000 r-xp 00000000 fe:00 12    /usr/bin/worker
            Rss:                   8 kB
            Anonymous:             0 kB
            VmFlags: rd ex
            3000-4000 r-xp 00002000 fe:00 12    /usr/bin/has a breakpoint
            Anonymous:             4 kB
            4000-5000 rw-p 00003000 fe:00 12    /usr/bin/worker
            Anonymous:             0 kB
            5000-6000 r-xp 00000000 00:00 0     [vdso]
            Anonymous:             0 kB
            6000-7000 r-xp 00000000 00:00 0
            Anonymous:             0 kB
            7000-9000 r-xp 00000000 fe:00 13    /usr/lib/libc.so.6 (deleted)
            Anonymous:             0 kB
            """
        #expect(ProcessUsage.code(in: mappings) == [0x1000..<0x3000, 0x7000..<0x9000])
    }

    @Test(arguments: ["rw-p", "---p"])
    func constantsAreLetGoButNotRelocations(_ accessAfterRelocations: String) {
        let mappings = """
            1000-2000 r--p 00000000 fe:00 12    /lib/one.so
            Anonymous:             0 kB
            2000-3000 r-xp 00001000 fe:00 12    /lib/one.so
            Anonymous:             0 kB
            Swap:                  4 kB
            3000-4000 r--p 00002000 fe:00 12    /lib/one.so
            Anonymous:             0 kB
            Swap:                  0 kB
            4000-5000 r--p 00003000 fe:00 12    /lib/one.so
            Anonymous:             0 kB
            5000-6000 \(accessAfterRelocations) 00004000 fe:00 12    /lib/one.so
            Anonymous:             0 kB
            6000-7000 r--p 00000000 fe:00 13    /lib/relocations at the end.so
            Anonymous:             0 kB
            7000-8000 r--p 00000000 fe:00 14    /lib/relocations of another.so
            Anonymous:             0 kB

            """
        #expect(ProcessUsage.code(in: mappings) == [0x1000..<0x2000, 0x3000..<0x4000])
    }

    @Test func theProcessGoesOn() throws {
        let mappings = try String(contentsOfFile: "/proc/self/smaps", encoding: .utf8)
        #expect(!ProcessUsage.code(in: mappings).isEmpty)
        ProcessUsage.letGoOfCode()
        #expect(ProcessUsage.current != nil)
    }
}
