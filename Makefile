# Everything here installs what it needs and runs its own RabbitMQ and Redis on loopback; see scripts/.
.DEFAULT_GOAL := help
.PHONY: help run demo test test-all test-races lint test-cluster test-versions test-combinations test-fleet conformance soak fuzz bench bench-instructions build package wheel docs format clean install services-up services-down services-status

help: ## List these targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

run: ## Start RabbitMQ, Redis and a worker, send tasks from Python, and keep running until Ctrl-C (options: MODEL=real)
	@scripts/run $(if $(MODEL),--model=$(MODEL))

demo: ## Like run, but exit afterwards, with status 0 if every result is correct
	@scripts/run --demo $(if $(MODEL),--model=$(MODEL))

test: ## Run the quick tests, or any tests whose names contain a word (options: TESTS='retry revoke')
	@scripts/test $(if $(TESTS),named $(TESTS))

test-all: ## Run the quick tests and those with faults, load, a browser or more servers, as CI does
	@scripts/test all

test-races: ## Repeat the changed or the named tests under load, with random pauses (options: TESTS=retry ROUNDS=5 BASE=main)
	@ROUNDS='$(ROUNDS)' BASE='$(BASE)' scripts/test races $(TESTS)

lint: ## Check the style of files added since the first release, and the types and imports of python/
	@scripts/lint

test-cluster: ## Run the tests that need a cluster, Docker or Kubernetes (options: PART=servers|swarm|packages|kubernetes CLUSTER='-k rabbitmq')
	@scripts/test cluster $(PART) $(CLUSTER)

test-versions: ## Run the compatibility tests against the servers of Debian 12 and 13, Valkey, Ollama and llama.cpp
	@scripts/test versions

test-combinations: ## Run every pair of features, senders, endings, accidents and pools in a Python app (options: RUNS=solo)
	@scripts/test combinations $(if $(RUNS),-k '$(RUNS)')

test-fleet: ## Run generated histories of fleets under Chard and Celery, and compare them (options: HISTORIES=200 SEEDS=7,20-29 BROKER=redis)
	@CHARD_TEST_FLEET_SEEDS='$(or $(SEEDS),$(if $(HISTORIES),1-$(HISTORIES)))' CHARD_TEST_FLEET_BROKER='$(BROKER)' scripts/test fleet

soak: ## Run all task types while workers and servers fail, then verify every outcome (options: MINUTES=30 SOAK='--help')
	@scripts/soak $(if $(MINUTES),--minutes $(MINUTES)) $(SOAK)

fuzz: ## Fuzz Chard's own parsers for ten minutes each (options: PARSERS='json url' MINUTES=1)
	@$(if $(MINUTES),MINUTES=$(MINUTES)) scripts/fuzz $(PARSERS)

conformance: ## Run Celery's own integration suite against a Chard worker (options: CONFORMANCE='--fixed')
	@scripts/conformance $(CONFORMANCE)

bench: ## Benchmark Chard, Celery and the C baseline (options: BENCH='--help')
	@scripts/bench $(BENCH)

bench-instructions: ## Count a worker's instructions per task, and fail if they have grown by more than 5%
	@scripts/bench-instructions

build: install ## Build chard and the example worker for release
	@scripts/build

package: ## Build a Debian package of chard, and a .tar.gz with the same files (options: DEBIAN=13)
	@scripts/package $(DEBIAN)

wheel: ## Build the chard-worker Python wheels: the portable one, and the one for Linux with the executable
	@scripts/wheel --portable
	@scripts/wheel

install: ## Install missing Debian packages and the Python virtualenv
	@scripts/install

docs: ## Build the Swift API reference, and serve it until Ctrl-C (option: PORT=8000)
	@scripts/docs

format: ## Format the Swift sources
	swift format --in-place --parallel --recursive Package.swift Sources Tests Examples

services-up: ## Start RabbitMQ, Redis, PostgreSQL, vector and model servers for development, and print their addresses
	@scripts/install stores
	@scripts/services dev up all
	@echo '# for your shell:  eval "$$(scripts/services dev env)"' >&2

services-down: ## Stop the services of `services-up` and any left over from a killed command
	@scripts/services all down

services-status: ## Show every running service of this checkout
	@scripts/services all status

clean: ## Stop all services, and delete the build output and .run
	@scripts/services all wipe
	@scripts/kube down
	@scripts/swarm wipe
	rm -rf .build .run
