extension ConfigKeys {
    /// The keys of `signing`. See ``SigningSettings``.
    package enum Signing {
        static let section = ConfigKey(
            "signing",
            "Signed task messages and control commands, compatible with Celery's auth serializer. Disabled if this "
                + "section is missing.",
            isScalar: false
        )
        static let key = ConfigKey("key", "A PEM file with the RSA private key that signs this program's messages.")
        static let keyPassword = ConfigKey("key_password", "The password of the key, if it is encrypted.")
        static let certificate = ConfigKey("certificate", "A PEM file with the certificate of the key.")
        static let trusted = ConfigKey(
            "trusted",
            "The certificates whose signatures are accepted: a folder or a glob pattern, with one certificate in "
                + "each file."
        )
        static let digest = ConfigKey("digest", "The hash function: sha256, sha384 or sha512. Default: sha256.")
        static let mode = ConfigKey(
            "mode",
            "Which messages are accepted: optional (unsigned ones too), required (those with a signed body) or "
                + "strict (those with signed headers, once and in their own queue). Default: required."
        )
        static let signHeaders = ConfigKey(
            "sign_headers",
            "Whether to add the second signature that strict workers require. Default: true in strict mode, "
                + "otherwise false."
        )
        static let maxAge = ConfigKey(
            "max_age",
            "How long strict workers accept this program's messages after they are due, 1s to 365d. The time starts "
                + "again for a requeued dead letter. Default: 3d."
        )
        static let events = ConfigKey(
            "events",
            "Whether events are signed and unsigned events are dropped, as with Celery's event_serializer = auth. "
                + "Default: false."
        )
        static let all = [key, keyPassword, certificate, trusted, digest, mode, signHeaders, maxAge, events]
    }

    /// The keys of `control`. See ``ControlSettings``.
    package enum Control {
        static let section = ConfigKey("control", "Restrictions on remote control.", isScalar: false)
        static let allow = ConfigKey(
            "allow",
            "The control commands that the worker obeys, such as [inspect, revoke]. `inspect` stands for all "
                + "commands that change nothing. Default: all commands."
        )
        static let all = [allow]
    }
}
