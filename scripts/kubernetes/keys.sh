# shellcheck shell=bash
# Creates the test cluster's certificates and kubeconfigs. Sourced by scripts/kube.

# certificate NAME CA SUBJECT [ALTERNATIVE_NAMES]. If NAME is CA, the certificate is self-signed.
certificate() {
    local options=()
    [[ $1 == "$2" ]] || options=(-CA "$KEYS/$2.crt" -CAkey "$KEYS/$2.key" -addext basicConstraints=CA:FALSE)
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj "$3" "${options[@]}" \
        ${4:+-addext "subjectAltName=$4"} -keyout "$KEYS/$1.key" -out "$KEYS/$1.crt" 2>/dev/null
}

# account NAME SUBJECT [NAMES]: a certificate, and a kubeconfig that uses it.
account() {
    certificate "$1" ca "${@:2}"
    cat >"$KEYS/$1.conf" <<END
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "$API", certificate-authority: $KEYS/ca.crt}}]
users: [{name: $1, user: {client-certificate: $KEYS/$1.crt, client-key: $KEYS/$1.key}}]
contexts: [{name: test, context: {cluster: test, user: $1}}]
current-context: test
END
    chmod 600 "$KEYS/$1.conf"
}

make_keys() {
    install -d -m 700 "$KEYS"
    certificate ca ca /CN=test-cluster
    certificate front-ca front-ca /CN=front-ca      # authenticates the API server to aggregated APIs
    certificate front front-ca /CN=front
    certificate api ca /CN=kube-apiserver \
        "IP:$NET.1,IP:${SERVICES%.*}.1,DNS:kubernetes,DNS:kubernetes.default,DNS:kubernetes.default.svc,DNS:kubernetes.default.svc.cluster.local"
    account admin /O=system:masters/CN=admin
    account controllers /CN=system:kube-controller-manager
    account scheduler /CN=system:kube-scheduler
    account proxy /CN=system:kube-proxy
    openssl genrsa -out "$KEYS/tokens.key" 2048 2>/dev/null
}
