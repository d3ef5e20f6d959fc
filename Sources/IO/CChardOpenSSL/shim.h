#pragma once
#include <openssl/bio.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/kdf.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/rsa.h>
#include <openssl/ssl.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>

// Macros, which Swift cannot import.
static inline int chard_tls_require_version(SSL_CTX *context, int oldest) {
  return (int)SSL_CTX_set_min_proto_version(context, oldest);
}
static inline int chard_tls_set_server_name(SSL *connection, const char *name) {
  return (int)SSL_set_tlsext_host_name(connection, name);
}
static inline void chard_tls_set_mode(SSL_CTX *context, long mode) { SSL_CTX_set_mode(context, mode); }
static inline void chard_tls_keep_no_sessions(SSL_CTX *context) {
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
}
static inline void chard_tls_forbid_renegotiation(SSL_CTX *context) {
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
}

// To be called before anything else of OpenSSL: otherwise it frees what it shares when the process exits, while threads still
// use it. Costs nothing the second time.
static inline void chard_openssl_prepare(void) { OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, NULL); }
static inline int chard_digest(const void *bytes, size_t count, unsigned char *digest, const EVP_MD *kind) {
  chard_openssl_prepare();
  return EVP_Digest(bytes, count, digest, NULL, kind, NULL);
}
