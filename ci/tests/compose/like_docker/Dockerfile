ARG BASE
FROM $BASE
RUN mkdir -m 750 /kept && echo initial > /kept/file && chown -R db:certs /kept
ENV OF_IMAGE=1 REPLACED=image
VOLUME /kept
WORKDIR /kept
USER db
ENTRYPOINT ["/report.sh", "entry"]
CMD ["command"]
