# Stands in for Swift's image. Its `swift build` delivers a program that was compiled outside, and it installs nothing.
FROM debian:bookworm-slim
COPY helpdesk-worker /prebuilt/
COPY swift.sh /usr/local/bin/swift
RUN ln -s /bin/true /usr/local/bin/apt-get && ln -s /bin/true /usr/local/bin/strip
