# The image of the built-in model, with its weights: docker build --file app/builtin_model/Dockerfile app
ARG BASE=python:3.13-slim
ARG BUILDER=python:3.13

FROM ${BUILDER} AS packages
COPY builtin_model/requirements.lock /tmp/
RUN python3 -m venv /opt/app \
    && /opt/app/bin/pip install --no-cache-dir --no-compile --only-binary :all: --require-hashes --no-deps -r /tmp/requirements.lock \
    && /opt/app/bin/pip uninstall --yes pip \
    && rm -rf /opt/app/lib/python3*/site-packages/onnx/backend/test

# This stage has no weights. compose.yaml uses it and mounts them.
FROM ${BASE} AS service
COPY --from=packages /opt/app /opt/app
COPY . /srv/app
# MALLOC_MMAP_THRESHOLD_ makes glibc return the memory of large pictures to the kernel.
ENV PATH=/opt/app/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    PYTHONUNBUFFERED=1 \
    MALLOC_MMAP_THRESHOLD_=2000000 \
    OPENBLAS_NUM_THREADS=1 \
    HF_HUB_DISABLE_TELEMETRY=1
WORKDIR /srv
# COPY keeps the files' modes, which a umask such as 027 makes unreadable for the image's user.
# The import writes the bytecode, because the root file system is read-only later.
RUN chmod -R a+rX app && python -c "import app.builtin_model.__main__, app.photos.child, onnxruntime" \
    && install --directory --owner=10001 /weights
USER 10001:10001
EXPOSE 8000 9000
CMD ["python", "-m", "app.builtin_model"]

# `--build-context checkpoint=FOLDER` replaces this stage with a folder that contains model.safetensors, so that the
# build downloads no weights. An empty file selects the download.
FROM ${BASE} AS checkpoint
RUN touch /model.safetensors

FROM packages AS weights
COPY builtin_model/weights.py /tmp/
COPY --from=checkpoint /model.safetensors /tmp/
RUN HF_HUB_DISABLE_TELEMETRY=1 /opt/app/bin/python /tmp/weights.py /weights $(find /tmp/model.safetensors ! -empty)

FROM service
COPY --from=weights /weights /weights
