# Builds the lab's image of Kafka and of Kafka Connect with Debezium, from Maven packages on Debian base images. Other
# clusters run the official images.
ARG BASE
ARG BUILDER

FROM ${BUILDER} AS packages
COPY pom.xml /tmp/
# Java needs the machine's CA certificates in its own keystore format.
RUN --mount=type=secret,id=maven,target=/root/.m2/settings.xml \
    openssl pkcs12 -export -nokeys -jdktrust anyExtendedKeyUsage -in /etc/ssl/certs/ca-certificates.crt -out /tmp/trust -passout pass:changeit \
    && mvn --batch-mode --quiet -Djavax.net.ssl.trustStore=/tmp/trust -Djavax.net.ssl.trustStorePassword=changeit \
        --file /tmp/pom.xml dependency:copy-dependencies -DoutputDirectory=/opt/kafka/libs

FROM ${BASE}
COPY --from=packages /etc/java-21-openjdk /etc/java-21-openjdk
COPY --from=packages /usr/lib/jvm /usr/lib/jvm
COPY --from=packages /opt/kafka/libs /opt/kafka/libs
COPY jars.lock log4j2.yaml /opt/kafka/
# Verify that the jars are exactly those in the lock file.
RUN cd /opt/kafka/libs && sha256sum --check --quiet ../jars.lock \
    && [ "$(ls | wc --lines)" = "$(wc --lines <../jars.lock)" ] \
    && install --directory --owner=10001 --group=10001 /var/lib/kafka/data
COPY start.sh /usr/local/bin/kafka
# COPY keeps the files' modes, which a umask such as 027 makes unreadable for the image's user.
RUN chmod a+rX /opt/kafka/log4j2.yaml /usr/local/bin/kafka
ENV PATH=/usr/lib/jvm/default-java/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
USER 10001:10001
ENTRYPOINT ["kafka"]
