# Runs your own image in the worker services, and in the job that applies your migrations. All other
# services keep CHARD_IMAGE. See docs/swift/deploying.md.
#
#   WORKER_IMAGE=helpdesk:1 docker stack deploy -c swarm-stack.yml -c deploy/own-workers.yml chard
#
# A worker service that has run your image rolls back a deployment without this file. To return to Chard's image, deploy
# once with WORKER_IMAGE set to CHARD_IMAGE.
#
# This is a separate file because `docker stack` cannot use one variable as the default of another.
version: "3.9"

services:
  worker-inference: &own
    image: &image "${WORKER_IMAGE:?set it to the image of your workers}"
    environment: {WORKER_IMAGE: *image, DEFAULT_IMAGE: "${CHARD_IMAGE:-chard:latest}"}
    # The worker limits its own shutdown with worker.grace_period, which is 30 days in the image of a Python app.
    stop_grace_period: 721h
  worker-health: *own
  worker-processing: *own
  worker-training: *own
  worker-default: *own
  tables: {image: *image, entrypoint: [chard]}
