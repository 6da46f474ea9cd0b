package main

import (
	"fmt"
	"math/rand"
	"strings"
	"sync/atomic"
)

func init() { workloads["shop"] = shop }

var savepoints int64

// model returns the columns of a table as an ORM lists them.
func model(table string, columns string) string {
	return `"` + table + `"."` + strings.Join(strings.Fields(columns), `", "`+table+`"."`) + `"`
}

var (
	productColumns = model("product", "id category_id sku title description price stock active created updated")
	accountColumns = model("account", "id email name password active balance joined")
	cartColumns    = model("cart_item", "id account_id product_id quantity added")
)

// An application on an ORM: wide quoted queries, related rows fetched by a list of keys, pagination with literals, a new
// savepoint name for each nested block, and updates of all columns.
var shop = workload{
	schema: `CREATE TABLE "account"("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "email" varchar(254) NOT NULL UNIQUE, "name" varchar(150) NOT NULL, "password" varchar(128) NOT NULL, "active" bool NOT NULL, "balance" integer NOT NULL, "joined" text NOT NULL);
CREATE TABLE "category"("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "name" varchar(80) NOT NULL);
CREATE TABLE "product"("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "category_id" bigint NOT NULL REFERENCES "category"("id") DEFERRABLE INITIALLY DEFERRED, "sku" varchar(32) NOT NULL UNIQUE, "title" varchar(200) NOT NULL, "description" text NOT NULL, "price" integer NOT NULL CHECK ("price" >= 0), "stock" integer NOT NULL, "active" bool NOT NULL, "created" text NOT NULL, "updated" text NOT NULL);
CREATE INDEX "product_category" ON "product"("category_id");
CREATE TABLE "review"("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "product_id" bigint NOT NULL REFERENCES "product"("id") DEFERRABLE INITIALLY DEFERRED, "account_id" bigint NULL REFERENCES "account"("id") DEFERRABLE INITIALLY DEFERRED, "stars" smallint NOT NULL, "body" text NOT NULL);
CREATE INDEX "review_product" ON "review"("product_id");
CREATE TABLE "cart_item"("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "account_id" bigint NOT NULL REFERENCES "account"("id") DEFERRABLE INITIALLY DEFERRED, "product_id" bigint NOT NULL REFERENCES "product"("id") DEFERRABLE INITIALLY DEFERRED, "quantity" integer NOT NULL, "added" text NOT NULL);
CREATE INDEX "cart_account" ON "cart_item"("account_id")`,
	load: func(c *conn, r *rand.Rand) {
		c.fill(10000, "INSERT INTO account SELECT i + 1, 'user' || i || '@example.com', 'User ' || i, hex(randomblob(32)), 1, 0, datetime('now') FROM n")
		c.fill(200, "INSERT INTO category SELECT i + 1, 'Category ' || i FROM n")
		c.fill(20000, "INSERT INTO product SELECT i + 1, i % 200 + 1, 'sku' || i, 'Product ' || i, hex(randomblob(60)), 100 + i % 900, 1000, i % 11 > 0, datetime('now'), datetime('now') FROM n")
		c.fill(60000, "INSERT INTO review SELECT i + 1, i * 7919 % 20000 + 1, i * 31 % 10000 + 1, i % 5 + 1, hex(randomblob(30)) FROM n")
	},
	step: func(c *conn, r *rand.Rand) {
		account, product := 1+r.Intn(10000), 1+r.Intn(20000)
		c.rows(`SELECT `+accountColumns+` FROM "account" WHERE "account"."id" = ? LIMIT 21`, account)
		switch choice := r.Intn(100); {
		case choice < 30:
			category := 1 + r.Intn(200)
			c.rows(`SELECT COUNT(*) AS "__count" FROM "product" WHERE ("product"."active" AND "product"."category_id" = ?)`, category)
			var ids []any
			for _, row := range c.rows(fmt.Sprintf(`SELECT %s FROM "product" WHERE ("product"."active" AND "product"."category_id" = ?) ORDER BY "product"."id" DESC LIMIT %d OFFSET %d`, productColumns, 4+r.Intn(8), r.Intn(60)), category) {
				ids = append(ids, row[0])
			}
			c.rows(`SELECT "review"."product_id", AVG("review"."stars") AS "rating" FROM "review" WHERE "review"."product_id" IN (?`+strings.Repeat(", ?", len(ids)-1)+`) GROUP BY 1`, ids...)
		case choice < 65:
			c.rows(`SELECT `+productColumns+`, "category"."id", "category"."name" FROM "product" INNER JOIN "category" ON ("product"."category_id" = "category"."id") WHERE "product"."id" = ? LIMIT 21`, product)
			c.rows(`SELECT "review"."id", "review"."stars", "review"."body", "account"."name" FROM "review" LEFT OUTER JOIN "account" ON ("review"."account_id" = "account"."id") WHERE "review"."product_id" = ? ORDER BY "review"."id" DESC LIMIT 5`, product)
			c.rows(`SELECT ? AS "a" FROM "cart_item" WHERE ("cart_item"."account_id" = ? AND "cart_item"."product_id" = ?) LIMIT 1`, 1, account, product)
		case choice < 90:
			c.transaction("BEGIN IMMEDIATE", func() {
				row := c.rows(`SELECT `+productColumns+` FROM "product" WHERE "product"."id" = ? LIMIT 21`, product)[0]
				savepoint := fmt.Sprintf(`"s1_x%d"`, atomic.AddInt64(&savepoints, 1))
				c.exec("SAVEPOINT " + savepoint)
				c.exec(`INSERT INTO "cart_item" ("account_id", "product_id", "quantity", "added") VALUES (?, ?, ?, ?)`, account, product, 1, "2026-01-01 12:00:00")
				c.exec("RELEASE SAVEPOINT " + savepoint)
				c.exec(`UPDATE "product" SET "category_id" = ?, "sku" = ?, "title" = ?, "description" = ?, "price" = ?, "stock" = ?, "active" = ?, "created" = ?, "updated" = ? WHERE "product"."id" = ?`,
					row[1], row[2], row[3], row[4], row[5], row[6].(int64)-1, row[7], row[8], "2026-01-01 12:00:00", product)
			})
		default:
			c.transaction("BEGIN IMMEDIATE", func() {
				for _, item := range c.rows(`SELECT `+cartColumns+` FROM "cart_item" WHERE "cart_item"."account_id" = ?`, account) {
					c.exec(`DELETE FROM "cart_item" WHERE "cart_item"."id" IN (?)`, item[0])
					c.exec(`UPDATE "product" SET "stock" = ("product"."stock" + ?) WHERE "product"."id" = ?`, item[3], item[2])
				}
				c.exec(`UPDATE "account" SET "balance" = ("account"."balance" + ?) WHERE "account"."id" = ?`, 1, account)
			})
		}
	},
	check: "SELECT (SELECT sum(1000 - stock) FROM product) = (SELECT total(quantity) FROM cart_item)",
}
