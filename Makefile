# Everything runs from .venv, which is made from requirements.lock; the lab does the rest (`python -m lab --help`).
# `run`, `stop` and `test` need no more than Python and a container engine.
SHELL := /bin/bash
.DEFAULT_GOAL := help
PYTHON ?= python3
STACK ?= dev
VENV := .venv
RUN := $(VENV)/bin

# One at a time, also where the lab installs packages of its own meanwhile (lab/packages.py).
APT := flock /run/lock/eco2-apt apt-get

# A lock file is whole (--no-deps): where a package asks for an extra of another, pip would find a newer version than the
# pinned one and refuse it.
AS_LOCKED := --require-hashes --no-deps -r
# pip takes minutes for what uv takes seconds for. System's certificates: a company's proxy may have one of its own.
UV := $(RUN)/uv --quiet --system-certs pip

# Hundreds of modules of Pulumi's SDKs are imported by each of many processes: compiled once, not every time.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: help run scan stop logs accuracy up down preview render test test-cluster test-all images environment unit containers plans previews manifests aws opentofu sbom chaos bench bench-model compare lint lint-python lint-workflows privileged-tools application lock settings vectors proto browser checkov preflight python

help: ## This list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/^([a-z-]+):.*## /\1\t/' | expand -t 10

run: python ## The application in containers, without Kubernetes; ends with its address: make run [API_PORT=8000] [MODEL=stand-in]
	@$(PYTHON) -m lab run

scan: python ## Scan photos with the running application: make scan PHOTO="a.jpg b.jpg" [OPTIONS="--json --language=ko"]
	@$(PYTHON) -m lab scan $(OPTIONS) $(if $(value PHOTO),-- '$(subst ','\'',$(value PHOTO))',--help)
OPTIONS :=
unexport PHOTO

stop: python ## End these containers; what they have stored stays, but for: make stop DATA=delete
	@$(PYTHON) -m lab stop --data '$(DATA)'
DATA := keep

logs: python ## What these containers say: make logs [SERVICE=scan-api]
	@$(PYTHON) -m lab compose logs $(SERVICE)

accuracy: python ## How many labelled photos the running application gets right: make accuracy PHOTOS=dir
	@$(PYTHON) -m lab accuracy $(if $(PHOTOS),"$$PHOTOS",--help)

python:
	@$(PYTHON) -c 'import sys; sys.exit("error: Python 3.11 or newer is needed, $(PYTHON) is " + sys.version.split()[0] if sys.version_info < (3, 11) else 0)'

up: preflight $(VENV)/deployable ## Stand the stack up on this machine: make up [STACK=dev]
	@$(RUN)/python -m lab up --stack $(STACK)

down: ## Remove the lab and everything it made, whichever checkout brought it up
	@$(PYTHON) -m lab down

preview: $(VENV)/deployable ## What an update of the stack would make, without any cluster: make preview [STACK=dev|prod]
	@$(RUN)/python -m lab preview --stack $(STACK)

render: $(VENV)/deployable ## The stack's objects as YAML: make render STACK=dev OUT=dir [SET="KEY=VALUE ..."]
	@$(RUN)/python -m lab render --stack $(STACK) --out '$(OUT)' $(addprefix --set=,$(SET))

test: python ## Lint, types, unit tests, and the application in containers as its users see it: minutes
	@[ -d $(VENV) ] || $(PYTHON) -m lab.wheels
	@$(MAKE) --no-print-directory --jobs=2 environment application
	@$(MAKE) --no-print-directory $(SIDE_BY_SIDE) unit lint-python WHICH='$(IN_TEST)'
	@$(MAKE) --no-print-directory containers WHICH='$(IN_TEST)'  # by itself: people, and tests of what they see, wait for seconds

test-cluster: preflight ## What needs root, Go, Kubernetes, the operators or Pulumi: make test-cluster [ONLY=network,tls]
	@$(MAKE) --no-print-directory --jobs=2 images environment checkov $(if $(ONLY),,opentofu)
	@$(if $(ONLY),,$(MAKE) --no-print-directory $(SIDE_BY_SIDE) manifests previews aws lint-workflows)
	@$(if $(ONLY)$(TOGETHER),,$(MAKE) --no-print-directory unit containers WHICH=privileged)
	@$(RUN)/pytest --durations=15 $(MARK) $(call files,cluster) $(OR_NONE)
	@$(RUN)/pytest --durations=15 $(MARK) --stack=prod $(call files,cluster) $(OR_NONE)
	@$(if $(MARK),,$(RUN)/pytest --durations=15 --stack=prod --high-availability $(call files,cluster) $(OR_NONE))
# A subject may have tests for one of the stacks alone.
OR_NONE = $(if $(ONLY),|| [ $$? = 5 ])

# Tests marked `privileged` belong to test-cluster. Where both are asked for, they run with the others, which saves the
# application a second start.
TOGETHER := $(and $(filter test,$(MAKECMDGOALS)),$(filter test-cluster,$(MAKECMDGOALS)))
IN_TEST := $(if $(TOGETHER),,not privileged)
# By themselves, `unit` and `containers` run all that this user can.
IS_ROOT := $(filter 0,$(shell id -u))
WHICH := $(if $(IS_ROOT),,not privileged)
CHOSEN = $(if $(WHICH),-m '$(WHICH)$(if $(MARK), and not long)',$(MARK))
# The make of macOS cannot keep the output of jobs apart.
SIDE_BY_SIDE := --jobs=2 $(if $(filter output-sync,$(.FEATURES)),--output-sync=target)

test-all: ## All tests, also those of faults that last for minutes
	@$(MAKE) --no-print-directory test test-cluster MARK=

# The files of a folder's subjects in ONLY, or the whole folder.
files = $(if $(ONLY),$(foreach subject,$(subst $(COMMA), ,$(ONLY)),tests/$1/test_$(subject).py),tests/$1)
COMMA := ,

# Programs and images take a quarter of an hour the first time. They need no Python environment, so downloads go on beside
# them; linters and tests do not, because both cores are busy.
images: preflight
	@$(PYTHON) -m lab images

environment: $(VENV)/installed browser

# Docker builds and pulls by itself.
application: python
	@$(PYTHON) -m lab.containers.engine

# A file stays in one process, because its tests share recordings of stacks. Every process collects all tests first.
unit: $(VENV)/installed $(if $(filter not,$(WHICH)),,privileged-tools) ## The unit tests alone: no container
	@$(RUN)/pytest --durations=5 --numprocesses=auto --maxprocesses=4 --dist=loadfile $(CHOSEN) tests/unit

privileged-tools: $(RUN)/promtool
	@$(PYTHON) -m lab.packages iproute2 nftables

# Each process has an application of its own. Most of the time they wait.
containers: $(VENV)/installed browser ## The application in containers alone: make containers [ONLY=scan,page]
	@$(RUN)/pytest --durations=15 --numprocesses=3 --dist=loadfile $(CHOSEN) $(call files,containers)
MARK := -m 'not long'

plans: previews manifests ## Previews and rendered objects of both stacks, and what the checkers say of them: no lab

previews: $(VENV)/installed
	@$(RUN)/pytest $(MARK) tests/preview

manifests: $(VENV)/installed checkov
	@$(RUN)/pytest $(MARK) tests/render

aws: $(VENV)/installed opentofu $(if $(MARK),,$(VENV)-ministack/installed) ## What Terraform's AWS provider says of prod's resources, as root; also in an emulator: make aws [MARK=]
	@$(RUN)/pytest $(MARK) tests/aws

opentofu:
	@$(PYTHON) -m lab.packages iproute2
	@$(PYTHON) -m tests.aws.programs

sbom: $(VENV)/installed ## What the app's image is made of, as CycloneDX: make sbom [OUT=.lab/sbom/app.cdx.json]
	@$(RUN)/python -m lab sbom --out '$(OUT)'
OUT := .lab/sbom/app.cdx.json

chaos: preflight $(VENV)/installed ## Faults under load in the prod stack, as a table: make chaos [ONLY=network-cut,redis-kill]
	@$(RUN)/python -m lab chaos --only '$(ONLY)'

bench: preflight $(VENV)/installed $(VENV)-bench/installed ## The speed figures beside rivals', in the lab: make bench [ONLY=chain,burst]
	@$(RUN)/python -m tests.bench $(ONLY)

bench-model: $(VENV)/installed $(VENV)-model-peers/installed ## Benchmark the built-in model beside torch and OpenVINO: make bench-model [OPTIONS=--threads=2]
	@$(RUN)/python -m tests.bench.model $(OPTIONS)

compare: $(VENV)/installed ## The CPU time of a scan beside another commit's, in containers: make compare [WITH=HEAD]
	@$(RUN)/python -m tests.bench.compare $(WITH)
WITH := HEAD

lint: lint-python lint-workflows ## Style, types, the direction of imports, and (with Go) the workflows of .github

lint-python: $(VENV)/installed
	@$(RUN)/ruff check .
	@$(RUN)/ruff format --check .
	@$(RUN)/mypy
	@mkdir -p $(INSTALLED)/eco2 && ln -sf $(addprefix $(CURDIR)/,$(wildcard eco2/*.py) app infra) $(INSTALLED)/eco2
	@$(MYPY_INSTALLED) examples/queues/stacks
	@$(MYPY_INSTALLED) examples/celery/stacks/__main__.py
	@$(MYPY_INSTALLED) examples/django/stacks/__main__.py
	@cd examples/celery && $(CURDIR)/$(RUN)/mypy --config-file=$(CURDIR)/pyproject.toml --cache-dir=/dev/null --allow-untyped-decorators app
	@$(RUN)/lint-imports
# The examples import `eco2.infra`, so mypy gets links in the layout of the installed package.
INSTALLED := $(VENV)/as-installed
MYPY_INSTALLED := MYPYPATH=$(INSTALLED) $(RUN)/mypy --follow-imports=silent --cache-dir=$(INSTALLED)/.mypy_cache

lint-workflows: $(RUN)/actionlint
	@$(RUN)/actionlint -shellcheck= -pyflakes=

lock: $(VENV)/installed ## Pin the dependencies of pyproject.toml anew, hashes included
	@$(UV) compile $(LOCK_FLAGS) --no-strip-markers --python-version 3.11 --extra app --extra model --extra test pyproject.toml -o requirements.lock
	@$(UV) compile $(LOCK_FLAGS) --no-annotate --python-version 3.11 --constraint requirements.lock pyproject.toml -o infra/requirements.lock
	@{ echo '# For `pulumi install`. Written by `make lock`, without hashes: pip refuses them beside an editable package.'; \
	echo '--editable ..'; grep -oE '^[^ ]+==[^ ]+' infra/requirements.lock; } >stacks/requirements.txt
	@$(RUN)/python -c '$(EXTRA)' app | $(UV) compile $(LOCK_FLAGS) --python-version 3.13 - -o app/requirements.lock
	@$(RUN)/python -c '$(EXTRA)' model | $(UV) compile $(LOCK_FLAGS) --python-version 3.13 - -o app/builtin_model/requirements.lock
	@$(UV) compile $(LOCK_FLAGS) --python-version 3.11 lab/containers/requirements.in -o lab/containers/requirements.lock
	@$(UV) compile $(LOCK_FLAGS) --python-version 3.11 lab/builder/conda_client/requirements.in -o lab/builder/conda_client/requirements.lock
	@$(UV) compile $(LOCK_FLAGS) --python-version 3.13 lab/envoy/requirements.in -o lab/envoy/requirements.lock
	@$(UV) compile $(LOCK_FLAGS) --python-version 3.11 tests/render/requirements.in -o tests/render/requirements.lock
	@$(UV) compile $(LOCK_FLAGS) --python-version 3.11 tests/aws/requirements.in -o tests/aws/requirements.lock
	@$(UV) compile $(LOCK_FLAGS) --python-version 3.11 tests/bench/requirements.in -o tests/bench/requirements.lock
	@$(UV) compile $(LOCK_FLAGS) --python-version 3.11 --no-emit-package openvino-telemetry tests/bench/model/requirements.in -o tests/bench/model/requirements.lock
	@for series in 5.4 5.5 5.6; do printf '%s\n' "celery==$$series.*" "kombu==$$series.*" "amqp<5.4" | \
	$(UV) compile $(LOCK_FLAGS) --no-annotate --python-version 3.11 - -o tests/data/celery/celery-$$series.lock || exit; done
	@echo 'celery[redis]' | $(UV) compile --no-header --no-annotate --python-version 3.13 --constraint app/requirements.lock - -o examples/celery/requirements.txt
	@printf '%s\n' $(OF_DJANGO) | $(UV) compile --no-header --no-annotate --python-version 3.13 --constraint app/requirements.lock - -o examples/django/requirements.txt
	@$(PYTHON) -m lab.packages maven
	@jars=$$(mktemp -d) && \
	mvn --batch-mode --quiet --file lab/kafka/pom.xml dependency:copy-dependencies -DoutputDirectory=$$jars && \
	(cd $$jars && sha256sum *.jar) >lab/kafka/jars.lock && rm -r $$jars
OF_DJANGO := celery dj-database-url 'django<6' django-celery-beat flower gunicorn 'psycopg[binary]'
# With its extra alone: an image runs none of the package's own dependencies.
EXTRA := import sys, tomllib; print(*tomllib.load(open("pyproject.toml", "rb"))["project"]["optional-dependencies"][sys.argv[1]], sep="\n")
LOCK_FLAGS := --generate-hashes --no-header --no-emit-index-url --no-emit-find-links

settings: $(VENV)/installed ## Write docs/reference/settings.md, the table of all settings, from Pulumi.yaml
	@$(RUN)/python -m infra.config.page

vectors: $(VENV)/installed ## Write the vectors of the built-in model's prompts anew: make vectors [MODEL_WEIGHTS=dir]
	@$(RUN)/python -m app.builtin_model.vectors

proto: $(VENV)/installed ## Write the Python modules of the gRPC services anew (needs Python 3.11 to 3.13)
	@$(RUN)/python -m grpc_tools.protoc -I. --python_out=. --pyi_out=. --grpc_python_out=. app/*/*.proto

# The page's tests look at it in a real browser: Debian's, with a Korean font, where root may install it; else the
# machine's own; else Playwright's.
ifneq ($(and $(IS_ROOT),$(shell grep -sx ID=debian /etc/os-release)),)
browser:
	@$(PYTHON) -m lab.packages chromium fonts-noto-cjk
else
browser: $(VENV)/installed
	@command -v chromium >/dev/null || $(RUN)/playwright install --only-shell chromium
endif

# The alerts' tests are run by Prometheus' own tool. Of its package only that: installed, it would start a server.
$(RUN)/promtool: | $(VENV)/installed
	@$(APT) update --quiet=2 && package=$$(apt-cache search --names-only '^promtool$$' | grep -q . && echo promtool || echo prometheus) && \
	download=$$(mktemp -d) && chmod 755 $$download && \
	(cd $$download && apt-get download --quiet=2 --option APT::Sandbox::User=root $$package) && dpkg-deb --extract $$download/*.deb $$download && \
	install $$download/usr/bin/promtool $@ && rm -r $$download

# A new environment has none; otherwise it is built when its pins change.
$(RUN)/actionlint: .github/actionlint/go.mod .github/actionlint/go.sum | $(VENV)/installed
	@CGO_ENABLED=0 GOFLAGS=-trimpath GOWORK=off go build -C $(<D) -ldflags='-s -w' -o $(CURDIR)/$@ github.com/rhysd/actionlint/cmd/actionlint
	@touch $@

# Rendered manifests are checked by checkov, which goes with none of the versions that the project uses.
checkov: $(VENV)-checkov/installed
$(VENV)-checkov/installed: tests/render/requirements.lock | $(VENV)/installed
	@echo "installing checkov into $(VENV)-checkov ..."
	@$(PYTHON) -m venv --clear --without-pip $(VENV)-checkov
	@$(UV) install --python $(VENV)-checkov $(AS_LOCKED) tests/render/requirements.lock
	@touch $@

# The emulator of AWS. By itself, because it starts containers where it finds the package `docker`.
$(VENV)-ministack/installed: tests/aws/requirements.lock | $(VENV)/installed
	@echo "installing MiniStack into $(VENV)-ministack ..."
	@$(PYTHON) -m venv --clear --without-pip $(VENV)-ministack
	@$(UV) install --python $(VENV)-ministack $(AS_LOCKED) tests/aws/requirements.lock
	@touch $@

# The product's rivals, which are none of its dependencies.
$(VENV)-bench/installed: tests/bench/requirements.lock | $(VENV)/installed
	@echo "installing rivals into $(VENV)-bench ..."
	@$(PYTHON) -m venv --clear --without-pip $(VENV)-bench
	@$(UV) install --python $(VENV)-bench $(AS_LOCKED) tests/bench/requirements.lock
	@touch $@

# About 6 GB, because torch for Linux comes with CUDA.
$(VENV)-model-peers/installed: tests/bench/model/requirements.lock | $(VENV)/installed
	@echo "installing torch and OpenVINO into $(VENV)-model-peers ..."
	@$(PYTHON) -m venv --clear --without-pip $(VENV)-model-peers
	@$(UV) install --python $(VENV)-model-peers $(AS_LOCKED) tests/bench/model/requirements.lock
	@touch $@

preflight:
	@$(PYTHON) -m lab.preflight

# An interrupted install leaves no marker, so the next call begins again. A link is replaced: what it leads to is not ours.
# pip fetches uv alone, by the lock file's own lines, and uv the rest: first what it takes to preview and deploy.
$(VENV)/deployable: infra/requirements.lock requirements.lock pyproject.toml
	@echo "installing the Python environment into $(VENV) ..."
	@$(PYTHON) -c 'import ensurepip' 2>/dev/null || $(if $(IS_ROOT),$(APT) install --yes --no-install-recommends python3-venv,\
	{ echo 'error: $(PYTHON) lacks its module venv: install the package python3-venv' >&2; exit 1; })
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
