#pragma once
// Newer releases of librabbitmq keep their headers in a folder of their own.
#if __has_include(<rabbitmq-c/amqp.h>)
#include <rabbitmq-c/amqp.h>
#include <rabbitmq-c/ssl_socket.h>
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp.h>
#include <amqp_ssl_socket.h>
#include <amqp_tcp_socket.h>
#endif

// amqp_login_with_properties is variadic (the SASL arguments), which Swift cannot import.
static inline amqp_rpc_reply_t chard_amqp_login(amqp_connection_state_t state, const char *vhost, int channel_max,
                                                int frame_max, int heartbeat, const amqp_table_t *properties,
                                                const char *user, const char *password) {
  return amqp_login_with_properties(state, vhost, channel_max, frame_max, heartbeat, properties,
                                    AMQP_SASL_METHOD_PLAIN, user, password);
}
// The broker takes the user name from the client certificate, and ignores the identity. librabbitmq fails on an empty one.
static inline amqp_rpc_reply_t chard_amqp_login_external(amqp_connection_state_t state, const char *vhost, int channel_max,
                                                         int frame_max, int heartbeat, const amqp_table_t *properties) {
  return amqp_login_with_properties(state, vhost, channel_max, frame_max, heartbeat, properties,
                                    AMQP_SASL_METHOD_EXTERNAL, "chard");
}
