#pragma once
#include <cjose/cjose.h>
#include <openssl/err.h>
#include <string.h>

// Whether the token (RFC 7515, compact) was signed with the key (RFC 7517, JSON). Nothing that the token itself says about
// keys counts, and nothing is fetched. The caller checks that the algorithm fits the key and the signature's length, because
// cjose 0.6.2 does not. A header that names "alg" twice could get past that check, so cjose must read the same algorithm.
static inline int chard_jws_is_signed(const char *token, const char *algorithm, const char *key) {
  cjose_err error;
  cjose_jwk_t *jwk = cjose_jwk_import(key, strlen(key), &error);
  cjose_jws_t *jws = jwk ? cjose_jws_import(token, strlen(token), &error) : NULL;
  const char *named = jws ? cjose_header_get(cjose_jws_get_protected(jws), CJOSE_HDR_ALG, &error) : NULL;
  int is_signed = named && strcmp(named, algorithm) == 0 && cjose_jws_verify(jws, jwk, &error);
  if (jws) cjose_jws_release(jws);
  if (jwk) cjose_jwk_release(jwk);
  // An error that stays in this thread's queue would fail its next TLS call.
  ERR_clear_error();
  return is_signed;
}
