FROM python:3.13-slim
WORKDIR /srv
COPY requirements.txt .
RUN pip install --no-cache-dir --requirement requirements.txt
COPY app app
# COPY keeps the files' modes, which a umask such as 027 makes unreadable for the image's user.
RUN chmod -R a+rX app
ENV PYTHONUNBUFFERED=1
USER 10001
CMD ["python", "-m", "app.invoicer"]
