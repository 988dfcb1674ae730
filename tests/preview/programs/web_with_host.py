"""Serves a Django app under a hostname, with a database, uploads and a generated key."""

from infra import CeleryApp, Flower, HTTPRoute, Ingress, PostgreSQL, RabbitMQ, SharedVolume, Web

CeleryApp(
    "blog",
    broker=RabbitMQ.existing("blog", namespace="mq"),
    image="registry.example/blog:1",
    app="blog:app",
    web=Web(["gunicorn", "blog.wsgi"], host="blog.example", route=Ingress(class_name="nginx"), health_path="/health"),
    flower=Flower(host="flower.example", route=HTTPRoute("gateways/public", "https")),
    migrate=["python", "manage.py", "migrate"],
    uses={"DATABASE_URL": PostgreSQL("blog-db", instances=1, install_operator=False)},
    generated_secrets=["SECRET_KEY"],
    shared=SharedVolume(["/media"]),
)
