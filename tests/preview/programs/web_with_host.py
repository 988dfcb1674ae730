"""Serves a Django app under a hostname, with a database, uploads and a generated key."""

from eco2 import CeleryApp, Flower, HTTPRoute, Ingress, PostgreSQL, RabbitMQ, SharedVolume, Web

# A route that a release without this argument has deployed needs the changelog's upgrade step.
decision = {"https_only": True} if hasattr(Ingress, "https_only") else {}
ingress = Ingress(class_name="nginx", **decision)
CeleryApp(
    "blog",
    broker=RabbitMQ.existing("blog", namespace="mq"),
    image="registry.example/blog:1",
    app="blog:app",
    web=Web(["gunicorn", "blog.wsgi"], host="blog.example", route=ingress, health_path="/health"),
    flower=Flower(host="flower.example", route=HTTPRoute("gateways/public", "https")),
    migrate=["python", "manage.py", "migrate"],
    uses={"DATABASE_URL": PostgreSQL("blog-db", instances=1, install_operator=False)},
    generated_secrets=["SECRET_KEY"],
    shared=SharedVolume(["/media"]),
)
