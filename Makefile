# Most targets run in .venv, which is installed from requirements.lock, and call `python -m eco2` (see its --help).
# `test` needs only Python. `run` and `stop` also need a container engine.
SHELL := /bin/bash
.DEFAULT_GOAL := help
PYTHON ?= python3
STACK ?= dev
VENV := .venv
RUN := $(VENV)/bin

# The lock serialises apt calls, including those of the lab (lab/packages.py).
APT := flock /run/lock/eco2-apt apt-get --option=DPkg::Lock::Timeout=300

# Lock files are complete, so use --no-deps. Otherwise, if a package requires another package's extra, pip resolves a
# newer version than the pinned one and then rejects it.
AS_LOCKED := --require-hashes --no-deps -r
# uv is much faster than pip. It uses the system's certificates, because a corporate proxy may have its own CA.
UV := $(RUN)/uv --quiet --system-certs pip

# RABBITMQ=next selects the brokers' release series for these targets, as --rabbitmq does for pytest.
RABBITMQ :=
smoke containers test-cluster test-long chaos: export ECO2_LAB_RABBITMQ = $(RABBITMQ)

# Keep the bytecode cache, because many processes each import hundreds of modules from Pulumi's SDKs.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: help run dev scan stop logs accuracy install up down preview render test test-slow lint-quietly older-releases smoke test-cluster dev-cluster-tests journey test-long test-all images environment unit containers next-broker plans previews manifests aws opentofu sbom chaos bench bench-model bench-search compare lint lint-python lint-macos lint-workflows privileged-tools application lock settings vectors proto browser checkov preflight python

# `make help` lists each target that has a `##` comment, under the `##@` heading above it.
help:
	@awk '/^##@ / { printf "%s%s:\n", groups++ ? "\n" : "", substr($$0, 5) } \
	/^[a-z-]+:.*## / { name = $$0; sub(/:.*/, "", name); sub(/.*## /, ""); split($$0, parts, ": make "); \
	printf "  %-16s%s\n", name, parts[1]; if (2 in parts) printf "%20smake %s\n", "", parts[2] }' Makefile

##@ Run, test and deploy

run: python ## Start the application in containers, without Kubernetes: make run [API_PORT=8000] [MODEL=stand-in]
	@$(PYTHON) -m eco2 run

dev: python ## Run the application, and reload it on each save: make dev [MODEL=stand-in]
	@$(PYTHON) -m eco2 dev

scan: python ## Scan photos with the running application: make scan PHOTO="a.jpg b.jpg" [OPTIONS="--json --language=ko"]
	@$(PYTHON) -m eco2 scan $(OPTIONS) $(if $(value PHOTO),-- '$(subst ','\'',$(value PHOTO))',$(if $(OPTIONS),,$(call missing,PHOTO=a.jpg))) $(OR_CLOSED_PIPE)
OPTIONS :=
unexport PHOTO

stop: python ## Stop the containers, and keep their data by default: make stop [DATA=delete]
	@$(PYTHON) -m eco2 stop --data '$(DATA)'
DATA := keep

logs: python ## Show the containers' logs: make logs [SERVICE=scan-api]
	@$(PYTHON) -m eco2 compose logs $(SERVICE) $(OR_CLOSED_PIPE)

accuracy: python ## Measure how many labelled photos the running API classifies correctly: make accuracy PHOTOS=dir
	@$(PYTHON) -m eco2 accuracy $(if $(PHOTOS),"$$PHOTOS",$(call missing,PHOTOS=dir)) $(OR_CLOSED_PIPE)

missing = --help >&2; echo 'error: name the photos in a variable: make $@ $1' >&2; exit 2
# A reader such as `head` may close the pipe early, which make would report as an error.
OR_CLOSED_PIPE := || { code=$$?; [ $$code = 141 ] || exit $$code; }

python:
	@$(PYTHON) -c 'import sys; sys.exit("error: Python 3.11 or newer is needed, but $(PYTHON) is " + sys.version.split()[0] if sys.version_info < (3, 11) else 0)'

install: python $(VENV)/deployable ## Install the `eco2` command and Pulumi's Python packages into .venv
	@$(UV) install --python $(VENV) --no-deps --editable .
	@echo 'Next: source $(RUN)/activate && eco2 setup --stack $(STACK) && pulumi up --stack $(STACK)'

up: preflight $(VENV)/deployable ## Start the lab (Kubernetes on this machine), and deploy the stack: make up [STACK=dev]
	@$(RUN)/python -m eco2 lab up --stack $(STACK)

down: ## Remove the lab and its data, even if another checkout started it
	@$(PYTHON) -m eco2 lab down

preview: $(VENV)/deployable ## Show what a stack would create or change, without a cluster: make preview [STACK=dev] [BASE=main] [OPTIONS=--allow-data-loss]
	@$(RUN)/python -m eco2 preview --stack $(STACK) $(if $(BASE),--base='$(BASE)') $(OPTIONS)
BASE :=

render: $(VENV)/deployable ## Write a stack's Kubernetes objects as YAML: make render STACK=dev OUT=dir [SET="KEY=VALUE ..."]
	@$(if $(OUT),,echo 'error: name the folder in a variable: make render STACK=$(STACK) OUT=dir' >&2; exit 2)
	@$(RUN)/python -m eco2 render --stack $(STACK) --out '$(OUT)' $(addprefix --set=,$(SET))
OUT :=

test: python ## Run ruff and the quick unit tests, then `make smoke` if a container engine is available
	@[ -d $(VENV) ] || $(PYTHON) -m lab.wheels
	@$(MAKE) --no-print-directory --silent lint-quietly
	@echo 'running the quick unit tests, which takes a few minutes ...'
	@$(MAKE) --no-print-directory unit FOLDERS=tests/unit WHICH='not privileged'
	@problem=$$($(PYTHON) -m eco2._cli.containers.engine --check) && if [ -z "$$problem" ]; then $(SMOKE); else \
	printf '%s\n' '' 'Passed: ruff and the quick unit tests.' \
	"Skipped: the end-to-end scan, because $$problem" 'To run it: make smoke'; fi
	@printf '%s\n' '' 'Before a pull request, also run the type check and the slow unit tests: make lint test-slow'

##@ Check a change

HAS_GO := $(shell command -v go)
lint: lint-python lint-macos $(if $(HAS_GO),lint-workflows) ## Check style, types, import rules and, if Go is installed, the GitHub workflows
	@$(if $(HAS_GO),,echo 'Skipped: the check of the GitHub workflows, because Go is not installed.')

lint-python: lint-quietly
	@$(RUN)/mypy
	@mkdir -p $(INSTALLED)/eco2 && ln -sf $(addprefix $(CURDIR)/,$(wildcard eco2/*.py) app infra) $(INSTALLED)/eco2
	@[ -d $(INSTALLED)/.mypy_cache ] || cp -R .mypy_cache $(INSTALLED)  # saves a second analysis of Pulumi's SDKs
	@$(MYPY_INSTALLED) examples/queues/stacks
	@$(MYPY_INSTALLED) examples/celery/stacks/__main__.py
	@$(MYPY_INSTALLED) examples/django/stacks/__main__.py
	@cd examples/celery && $(CURDIR)/$(RUN)/mypy --config-file=$(CURDIR)/pyproject.toml --cache-dir=/dev/null --allow-untyped-decorators app
	@cd examples/queues && $(CURDIR)/$(RUN)/mypy --config-file=$(CURDIR)/pyproject.toml --cache-dir=/dev/null --ignore-missing-imports app
	@$(RUN)/lint-imports
# The examples import `eco2.infra`, so mypy gets links in the layout of the installed package.
INSTALLED := $(VENV)/as-installed
MYPY_INSTALLED := MYPYPATH=$(INSTALLED) $(RUN)/mypy --cache-dir=$(INSTALLED)/.mypy_cache

# It has its own cache, because mypy discards the results of another platform.
lint-macos: $(VENV)/installed
	@$(RUN)/mypy --platform=darwin --cache-dir=.mypy_cache/darwin

lint-workflows: $(RUN)/actionlint
	@$(RUN)/actionlint -shellcheck= -pyflakes=

lint-quietly: $(VENV)/installed
	@$(RUN)/ruff check --quiet .
	@$(RUN)/ruff format --quiet --check .

test-slow: ## Run the slow unit tests, which `make test` skips
	@$(MAKE) --no-print-directory unit FOLDERS=tests/slow WHICH='not older_release and not privileged'

older-releases: ## Test compatibility with earlier releases, which `make test` skips
	@$(MAKE) --no-print-directory unit FOLDERS=tests/slow WHICH='older_release and not privileged'

smoke: $(VENV)/installed ## Test scans from end to end, in containers
	@$(SMOKE)
SMOKE := $(RUN)/pytest tests/containers/test_scan.py

# When called directly, `unit` and `containers` run every test that the current user has the privileges for.
IS_ROOT := $(filter 0,$(shell id -u))
WHICH := $(if $(IS_ROOT),,not privileged)
CHOSEN = $(if $(WHICH),-m '$(WHICH)$(if $(MARK), and not long)',$(MARK))
# The version of make on macOS lacks --output-sync.
SIDE_BY_SIDE := --jobs=2 $(if $(filter output-sync,$(.FEATURES)),--output-sync=target)

# The tests of a file run in one process, because they share fixtures.
BY_FILE := --dist=loadfile

# Every core has a process, so numpy's threads would only spin while they wait for each other.
unit: $(VENV)/installed $(if $(filter not,$(WHICH)),,privileged-tools) ## Run all unit tests, quick and slow, which need no containers
	@OPENBLAS_NUM_THREADS=1 $(RUN)/pytest --durations=5 --numprocesses=auto --maxprocesses=4 $(BY_FILE) $(CHOSEN) $(FOLDERS)
FOLDERS := tests/unit tests/slow

privileged-tools: $(RUN)/promtool
	@$(PYTHON) -m lab.packages iproute2 nftables

# Each process starts its own application. The tests mostly wait, so there can be more processes than cores.
# tests/containers/conftest.py orders the files.
containers: $(VENV)/installed browser ## Test the application in containers: make containers [ONLY=scan,page] [RABBITMQ=next]
	@$(RUN)/pytest --durations=15 --numprocesses=3 $(BY_FILE) --no-loadscope-reorder $(CHOSEN) $(call files,containers)
# A file that ONLY names runs whole, because all of its tests may be long.
MARK := $(if $(ONLY),,-m 'not long')

next-broker: $(VENV)/installed ## Test scans, Vhost, the broker's settings and `eco2 check` on the RabbitMQ series of Debian testing
	@$(RUN)/pytest --rabbitmq=next $(CHOSEN) $(patsubst %,tests/containers/test_%.py,scan routing_model definitions_loader broker_settings vhost vhost_commands vhost_viewer)

##@ Test deployments (most need root on Debian, and Go)

test-cluster: preflight ## Run the tests that need root, Go, Kubernetes or Pulumi: make test-cluster [ONLY=network,tls] [RABBITMQ=next]
	@$(MAKE) --no-print-directory --jobs=2 images environment $(if $(ONLY),,opentofu)
	@$(if $(ONLY),,$(MAKE) --no-print-directory unit WHICH=privileged)
	@$(MAKE) --no-print-directory dev-cluster-tests $(if $(ONLY),,$(SIDE_BY_SIDE) manifests previews aws)
	@$(if $(ONLY)$(MARK),,$(MAKE) --no-print-directory journey)
	@$(RUN)/pytest --durations=15 $(MARK) --stack=prod $(call files,cluster) $(OR_NONE)
	@$(if $(MARK),,$(RUN)/pytest --durations=15 --stack=prod --high-availability $(call files,cluster) $(OR_NONE))
# A file in ONLY may have tests for only one stack. pytest exits with code 5 if it selects no test.
OR_NONE = $(if $(ONLY),|| [ $$? = 5 ])

# These tests often wait for pods, so the tests that need no lab run beside them.
JOURNEY := tests/cluster/test_journey.py
dev-cluster-tests: $(VENV)/installed
	@$(RUN)/pytest --durations=15 $(MARK) $(call files,cluster) $(if $(ONLY),,--ignore=$(JOURNEY)) $(OR_NONE)

journey: $(VENV)/installed ## Test that a new user can deploy an app and roll it back, in a new lab
	@$(RUN)/pytest --durations=5 $(JOURNEY)

# Expands to the folder's test files that ONLY names, or to the whole folder.
files = $(if $(ONLY),$(foreach subject,$(subst $(COMMA), ,$(ONLY)),tests/$1/test_$(subject).py),tests/$1)
COMMA := ,

plans: previews manifests ## Test the previews and rendered objects of both stacks, without the lab

previews: $(VENV)/installed
	@$(RUN)/pytest $(MARK) tests/preview

manifests: $(VENV)/installed $(if $(MARK),,checkov)
	@$(RUN)/pytest $(MARK) tests/render

aws: $(VENV)/installed opentofu $(if $(MARK),,$(VENV)-ministack/installed) ## Validate prod's AWS resources with Terraform's provider, as root; MARK= adds an emulator: make aws [MARK=]
	@$(RUN)/pytest $(MARK) tests/aws

opentofu:
	@$(PYTHON) -m lab.packages iproute2
	@$(PYTHON) -m tests.aws.programs

chaos: preflight $(VENV)/installed ## Inject faults into the lab's prod stack under load, and count losses: make chaos [ONLY=network-cut,redis-kill] [RABBITMQ=next]
	@$(RUN)/python -m eco2 lab chaos --only '$(ONLY)'

test-long: preflight $(VENV)/installed ## Run the long tests that have not passed yet: make test-long [ONLY=routes,redis:ha] [MINUTES=60] [AGAIN=yes]
	@$(if $(filter 0,$(MINUTES)),,$(MAKE) --no-print-directory --silent --jobs=2 $(LONG_TOOLS))
	@$(RUN)/python -m tests.long --only='$(ONLY)' $(if $(MINUTES),--minutes='$(MINUTES)') $(if $(filter yes,$(AGAIN)),--again)
# These are built first, so that they do not count towards the time limit of a piece.
LONG_TOOLS := images application browser privileged-tools checkov opentofu $(VENV)-ministack/installed

test-all: lint ## Run all tests, including the long ones
	@$(MAKE) --no-print-directory application test test-slow older-releases containers next-broker test-cluster test-long AGAIN=yes

##@ Measure performance

bench: preflight $(VENV)/installed $(VENV)-bench/installed ## Benchmark the stack and its alternatives in the lab: make bench [ONLY=chain,burst]
	@$(RUN)/python -m tests.bench $(ONLY)

bench-model: $(VENV)/installed $(VENV)-model-peers/installed ## Benchmark the built-in model beside torch and OpenVINO: make bench-model [OPTIONS=--threads=2]
	@$(RUN)/python -m tests.bench.model $(OPTIONS)

bench-search: $(VENV)/installed ## Measure the CPU time of the item search
	@$(RUN)/python -m tests.bench.search

compare: $(VENV)/installed ## Compare the CPU time of a scan with another commit's, in containers: make compare [WITH=HEAD]
	@$(RUN)/python -m tests.bench.compare $(WITH)
WITH := HEAD

##@ Build in advance

# The build needs no Python environment, so the downloads run in parallel with it. Linters and tests wait, because the
# build saturates a 2-core machine.
images: preflight ## Build the lab's programs and images, without starting it
	@$(PYTHON) -m eco2 lab images

environment: $(VENV)/installed browser ## Install the test tools into .venv, without running tests

# Docker builds and pulls the images on demand.
application: python ## Build the application's images for Podman, without starting them
	@$(PYTHON) -m eco2._cli.containers.engine

##@ Generate files

sbom: $(VENV)/installed ## Write the app image's software bill of materials (CycloneDX): make sbom [OUT=.lab/sbom/app.cdx.json]
	@$(RUN)/python -m eco2 sbom $(if $(OUT),--out '$(OUT)')

lock: $(VENV)/deployable ## Regenerate the lock files, and keep their pins unless you upgrade them: make lock [UPGRADE=all|fastapi,redis] [DAYS=7]
	@$(RUN)/python -m lab.lockfiles --upgrade='$(UPGRADE)' --days='$(DAYS)'
	@$(PYTHON) -m lab.packages maven
	@jars=$$(mktemp -d) && \
	mvn --batch-mode --quiet --file lab/kafka/pom.xml dependency:copy-dependencies -DoutputDirectory=$$jars && \
	(cd $$jars && sha256sum *.jar) >lab/kafka/jars.lock && rm -r $$jars
UPGRADE :=
# An upgrade skips the releases of this many recent days, like Dependabot (.github/dependabot.yml).
DAYS := 7

settings: $(VENV)/installed ## Regenerate only the reference page of settings, from Pulumi.yaml
	@$(RUN)/python -m eco2.infra.config.page

vectors: $(VENV)/installed ## Regenerate the vectors of the built-in model's prompts: make vectors [MODEL_WEIGHTS=dir]
	@$(RUN)/python -m app.builtin_model.vectors

proto: $(VENV)/installed ## Regenerate the Python modules of the gRPC services (needs Python 3.11 to 3.13)
	@$(RUN)/python -m grpc_tools.protoc -I. --python_out=. --pyi_out=. --grpc_python_out=. app/*/*.proto

# The web page's tests need a real browser. As root on Debian, install Chromium and a Korean font. Otherwise, use an
# installed Chromium, or download Playwright's.
ifneq ($(and $(IS_ROOT),$(shell grep -sx ID=debian /etc/os-release)),)
browser:
	@$(PYTHON) -m lab.packages chromium fonts-noto-cjk
else
browser: $(VENV)/installed
	@command -v chromium >/dev/null || $(RUN)/playwright install --only-shell chromium
endif

# promtool runs the tests of the alert rules. Extract only that binary: installing the package would start a server.
$(RUN)/promtool: | $(VENV)/installed
	@$(APT) update --quiet=2 && package=$$(apt-cache search --names-only '^promtool$$' | grep -q . && echo promtool || echo prometheus) && \
	download=$$(mktemp -d) && chmod 755 $$download && \
	(cd $$download && apt-get download --quiet=2 --option APT::Sandbox::User=root $$package) && dpkg-deb --extract $$download/*.deb $$download && \
	install $$download/usr/bin/promtool $@ && rm -r $$download

# actionlint is built for a new environment, and whenever its pinned versions change.
$(RUN)/actionlint: .github/actionlint/go.mod .github/actionlint/go.sum | $(VENV)/installed
	@CGO_ENABLED=0 GOFLAGS=-trimpath GOWORK=off go build -C $(<D) -ldflags='-s -w' -o $(CURDIR)/$@ github.com/rhysd/actionlint/cmd/actionlint
	@touch $@

checkov: $(VENV)-checkov/installed

# These tools have their own environments.
# checkov checks the rendered manifests. Its dependencies conflict with ours.
$(VENV)-checkov/installed: tests/render/requirements.lock
# The AWS emulator starts containers if it can import the package `docker`.
$(VENV)-ministack/installed: tests/aws/requirements.lock
# The benchmarks compare with these libraries, which are not dependencies of the product.
$(VENV)-bench/installed: tests/bench/requirements.lock
# About 6 GB, because torch for Linux comes with CUDA.
$(VENV)-model-peers/installed: tests/bench/model/requirements.lock

$(patsubst %,$(VENV)-%/installed,checkov ministack bench model-peers): | $(VENV)/installed
	@echo "installing $^ into $(@D) ..."
	@$(PYTHON) -m venv --clear --without-pip $(@D)
	@$(UV) install --python $(@D) $(AS_LOCKED) $^
	@touch $@

preflight:
	@$(PYTHON) -m lab.preflight

# An interrupted install leaves no marker file, so the next call starts again. If .venv is a symlink, only the link is
# removed. pip installs the locked version of uv, and uv installs the packages that previews and deployments need.
$(VENV)/deployable: infra/requirements.lock requirements.lock pyproject.toml
	@echo "installing the Python environment into $(VENV) ..."
	@$(PYTHON) -c 'import ensurepip' 2>/dev/null || $(if $(IS_ROOT),$(PYTHON) -m lab.packages python3-venv,\
	{ echo 'error: $(PYTHON) lacks the venv module. Install the package python3-venv' >&2; exit 1; })
	@[ ! -L $(VENV) ] || rm $(VENV)
	@$(PYTHON) -m venv --clear $(VENV)
	@sed -n '/^uv==/,/[^\\]$$/p' requirements.lock | $(RUN)/pip install --quiet --disable-pip-version-check $(AS_LOCKED) /dev/stdin
	@$(UV) install --python $(VENV) $(AS_LOCKED) infra/requirements.lock
	@echo $(CURDIR) >$$($(RUN)/python -c 'import sysconfig; print(sysconfig.get_path("purelib"))')/eco2.pth
	@touch $@

$(VENV)/installed: $(VENV)/deployable
	@$(RUN)/python -m lab.wheels
	@echo "installing the application's packages and the test tools into $(VENV) ..."
	@$(UV) install --python $(VENV) $(AS_LOCKED) requirements.lock
	@touch $@

.PHONY: docs reference
reference: settings ## Regenerate the reference pages of settings, components and commands, and the diagram of queues
	@$(RUN)/python -m docs._generators.components
	@$(RUN)/python -m docs._generators.commands
	@$(RUN)/python -m docs._generators.topology

docs: $(VENV)-docs/installed ## Build the searchable documentation site in build/docs
	@$(VENV)-docs/bin/python -m zensical build --clean --strict
	@echo 'To read the site at http://localhost:8001, run: $(PYTHON) -m http.server --bind 127.0.0.1 --directory build/docs 8001'

# The site's generator. It has few dependencies, so pip installs it and `make docs` does not need the main environment.
$(VENV)-docs/installed: docs/requirements.lock
	@echo "installing Zensical into $(VENV)-docs ..."
	@$(PYTHON) -m venv --clear $(VENV)-docs
	@$(VENV)-docs/bin/pip install --quiet --disable-pip-version-check --no-compile $(AS_LOCKED) docs/requirements.lock
	@touch $@
