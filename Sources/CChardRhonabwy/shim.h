#pragma once
#include <rhonabwy.h>

// Whether the token (RFC 7515, compact) was signed with the key (RFC 7517, JSON). Nothing that the token itself says about
// keys counts, and nothing is fetched.
static inline int chard_jws_is_signed(const char *token, const char *key) {
  jws_t *jws = NULL;
  jwk_t *jwk = NULL;
  int is_signed = r_jws_init(&jws) == RHN_OK && r_jwk_init(&jwk) == RHN_OK &&
                  r_jwk_import_from_json_str(jwk, key) == RHN_OK &&
                  r_jws_advanced_parse(jws, token, R_PARSE_NONE, R_FLAG_IGNORE_REMOTE) == RHN_OK &&
                  r_jws_verify_signature(jws, jwk, R_FLAG_IGNORE_REMOTE) == RHN_OK;
  r_jws_free(jws);
  r_jwk_free(jwk);
  return is_signed;
}
