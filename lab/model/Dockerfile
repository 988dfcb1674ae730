# The stand-in is built on the application's image, which has all its dependencies.
ARG BASE=eco2-app
FROM ${BASE}
COPY . lab/model
# COPY keeps the files' modes, which a umask such as 027 makes unreadable for the image's user.
USER 0:0
RUN chmod -R a+rX lab
USER 10001:10001
CMD ["python", "-m", "lab.model.server"]
