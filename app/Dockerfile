# The image of all application containers except the built-in model: docker build app
ARG BASE=python:3.13-slim
ARG BUILDER=python:3.13

FROM ${BUILDER} AS packages
COPY requirements.lock /tmp/
# Strip the debug symbols, which are 40 of the 96 MB of compiled modules.
RUN python3 -m venv /opt/app \
    && /opt/app/bin/pip install --no-cache-dir --no-compile --only-binary :all: --require-hashes --no-deps -r /tmp/requirements.lock \
    && /opt/app/bin/pip uninstall --yes pip \
    && find /opt/app -name '*.so*' -type f -exec strip --strip-unneeded {} +
# Pods have a read-only root file system, so they would compile a module that has no bytecode at every start. Libraries
# load many modules on demand, so all are compiled except for large parts that no service uses. unchecked-hash keeps the
# bytecode valid if a copy changes the files' times.
RUN python3 -m compileall -q --invalidation-mode unchecked-hash \
    -x '/(sqlalchemy/(orm|testing)|confluent_kafka/schema_registry|prompt_toolkit|wcwidth)/' /opt/app/lib

FROM ${BASE}
# The official images have no bytecode for the standard library.
RUN python -m compileall -q -x '/(site-packages|test|idlelib|tkinter|turtledemo|pydoc_data)/' \
    "$(python -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
COPY --from=packages /opt/app /opt/app
COPY . /srv/app
# The MALLOC variables make glibc return large allocations, such as downloaded pictures, to the kernel. It would
# otherwise keep them for each thread.
ENV PATH=/opt/app/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    PYTHONUNBUFFERED=1 \
    MALLOC_MMAP_THRESHOLD_=8000000 \
    MALLOC_TRIM_THRESHOLD_=16000000
WORKDIR /srv
# COPY keeps the files' modes, which a umask such as 027 makes unreadable for the image's user.
RUN chmod -R a+rX app && python -m compileall -q app
ENV PYTHONDONTWRITEBYTECODE=1
USER 10001:10001
EXPOSE 8000 9000 50051 50052
CMD ["python", "-m", "app.api"]
