-- @ login
SELECT * FROM customers WHERE store_id = 3 AND email = 'u772@example.org' AND deleted_at IS NULL LIMIT 1
-- @ first-by-key
SELECT * FROM customers WHERE id = 'c-00772' AND deleted_at IS NULL ORDER BY id LIMIT 1
-- @ live-customers-page
SELECT * FROM customers WHERE deleted_at IS NULL ORDER BY name COLLATE NOCASE LIMIT 25 OFFSET 50
-- @ customer-orders
SELECT * FROM orders WHERE customer_id = 'c-00772' AND status <> 'refunded' ORDER BY created_at DESC LIMIT 10
-- @ store-status-page
SELECT * FROM orders WHERE store_id = 3 AND status = 'shipped' ORDER BY created_at DESC LIMIT 20
-- @ store-rare-status
SELECT * FROM orders WHERE store_id = 3 AND status = 'refunded' ORDER BY id DESC LIMIT 20
-- @ unshipped
SELECT id, total FROM orders WHERE store_id = 3 AND shipped_at IS NULL
-- @ page-count
SELECT count(*) FROM orders o JOIN customers c ON c.id = o.customer_id WHERE o.store_id = 3 AND c.deleted_at IS NULL
-- @ preload
SELECT * FROM order_lines WHERE order_id IN (5, 17, 900, 901, 902, 4000, 4001, 9000, 9100, 12000, 13000, 14000, 15000, 16000, 17000, 18000, 19000, 20000) ORDER BY id
-- @ eager-page
SELECT o.id, o.total, l.quantity, p.name FROM (SELECT * FROM orders WHERE store_id = 3 ORDER BY created_at DESC LIMIT 20) o LEFT JOIN order_lines l ON l.order_id = o.id LEFT JOIN products p ON p.id = l.product_id ORDER BY o.created_at DESC
-- @ distinct-page
SELECT DISTINCT o.id, o.created_at FROM orders o JOIN order_lines l ON l.order_id = o.id JOIN products p ON p.id = l.product_id WHERE p.category_id = 77 ORDER BY o.created_at DESC LIMIT 20
-- @ order-detail
SELECT o.id, c.name, s.name, p.sku, l.quantity FROM orders o JOIN customers c ON c.id = o.customer_id JOIN stores s ON s.id = o.store_id JOIN order_lines l ON l.order_id = o.id JOIN products p ON p.id = l.product_id WHERE o.id = 777
-- @ open-orders
SELECT id, name FROM open_orders WHERE store_id = 3 ORDER BY created_at LIMIT 20
-- @ totals-of-city
SELECT c.name, t.spent FROM customers c JOIN customer_totals t ON t.customer_id = c.id WHERE c.name LIKE 'abc%'
-- @ totals-page
SELECT c.id, t.orders FROM customers c LEFT JOIN customer_totals t ON t.customer_id = c.id ORDER BY c.id LIMIT 20
-- @ best-customers
SELECT c.id, round(sum(o.total), 2) AS spent FROM customers c JOIN orders o ON o.customer_id = c.id WHERE c.store_id = 3 GROUP BY c.id ORDER BY spent DESC LIMIT 10
-- @ daily-revenue
SELECT date(created_at) AS day, count(*), round(sum(total), 2) FROM orders WHERE created_at >= '2024-11-01' AND created_at < '2024-12-01' GROUP BY day
-- @ revenue-by-country
SELECT s.country, o.status, count(*) FROM orders o JOIN stores s ON s.id = o.store_id GROUP BY 1, 2
-- @ best-products
SELECT p.id, sum(l.quantity) AS sold FROM order_lines l JOIN orders o ON o.id = l.order_id JOIN products p ON p.id = l.product_id WHERE o.created_at > '2024-12-05' GROUP BY p.id ORDER BY sold DESC, p.id LIMIT 10
-- @ category-revenue
SELECT k.name, round(sum(l.price * l.quantity)) FROM categories k JOIN products p ON p.category_id = k.id JOIN order_lines l ON l.product_id = p.id WHERE k.parent_id = 7 GROUP BY k.id
-- @ status-counts
SELECT status, count(*) FROM orders WHERE store_id = 3 GROUP BY status
-- @ conditional-counts
SELECT count(*) FILTER (WHERE status = 'new'), sum(CASE WHEN coupon IS NOT NULL THEN 1 ELSE 0 END), round(avg(total), 3) FROM orders
-- @ subtree-products
WITH RECURSIVE t(id) AS (SELECT 7 UNION ALL SELECT k.id FROM categories k JOIN t ON k.parent_id = t.id) SELECT p.id FROM products p JOIN t ON p.category_id = t.id WHERE p.active ORDER BY p.price, p.id LIMIT 20
-- @ subtree-in
WITH RECURSIVE t(id) AS (SELECT 7 UNION ALL SELECT k.id FROM categories k, t WHERE k.parent_id = t.id) SELECT count(*) FROM products WHERE category_id IN t AND active = 1
-- @ catalog-filter
SELECT id, name FROM products WHERE active = 1 AND category_id IN (30, 31, 32) AND price BETWEEN 10 AND 200 ORDER BY price, id LIMIT 20
-- @ in-stock
SELECT p.id, s.quantity FROM products p JOIN stock s ON s.product_id = p.id AND s.store_id = 3 WHERE s.quantity > 0 ORDER BY p.price DESC, p.id DESC LIMIT 20
-- @ stock-of-products
SELECT * FROM stock WHERE store_id IN (2, 3, 4) AND product_id IN (10, 11, 500, 501, 4000)
-- @ never-sold
SELECT count(*) FROM products p WHERE NOT EXISTS (SELECT 1 FROM order_lines l WHERE l.product_id = p.id)
-- @ without-orders
SELECT count(*) FROM customers c LEFT JOIN orders o ON o.customer_id = c.id WHERE o.id IS NULL
-- @ bought-together
SELECT b.product_id, count(*) AS n FROM order_lines a JOIN order_lines b ON b.order_id = a.order_id AND b.product_id <> a.product_id WHERE a.product_id = 77 GROUP BY 1 ORDER BY n DESC, 1 LIMIT 5
-- @ buyers-of-product
SELECT c.id FROM customers c WHERE EXISTS (SELECT 1 FROM orders o JOIN order_lines l ON l.order_id = o.id WHERE o.customer_id = c.id AND l.product_id = 77) AND c.store_id = 3
-- @ nested-in
SELECT id FROM customers WHERE id IN (SELECT customer_id FROM orders WHERE id IN (SELECT order_id FROM order_lines WHERE product_id = 77)) AND deleted_at IS NULL
-- @ latest-order-each
SELECT c.id, o.total FROM customers c JOIN orders o ON o.id = (SELECT id FROM orders WHERE customer_id = c.id ORDER BY created_at DESC LIMIT 1) WHERE c.store_id = 3 AND c.email LIKE 'u1%'
-- @ latest-by-group
SELECT o.id FROM orders o JOIN (SELECT store_id, max(created_at) AS last FROM orders GROUP BY store_id) m ON m.store_id = o.store_id AND m.last = o.created_at
-- @ latest-by-anti-join
SELECT a.id FROM orders a LEFT JOIN orders b ON b.customer_id = a.customer_id AND b.id > a.id WHERE b.id IS NULL AND a.status = 'new'
-- @ running-total
SELECT id, round(sum(total) OVER (ORDER BY created_at), 2) FROM orders WHERE store_id = 3 AND created_at > '2024-12-01'
-- @ rank-in-category
SELECT id FROM (SELECT id, rank() OVER (PARTITION BY category_id ORDER BY price DESC) AS n FROM products WHERE active) WHERE n = 1
-- @ page-with-total
SELECT id, count(*) OVER () FROM orders WHERE store_id = 3 AND total > 800 ORDER BY id LIMIT 20
-- @ history
SELECT * FROM events WHERE subject_type = 'order' AND subject_id = 77 ORDER BY at DESC LIMIT 10
-- @ history-of-many
SELECT subject_id, max(at) FROM events WHERE subject_type = 'product' AND subject_id IN (SELECT id FROM products WHERE category_id = 77) GROUP BY subject_id
-- @ polymorphic-join
SELECT e.id, p.name FROM events e LEFT JOIN products p ON e.subject_type = 'product' AND p.id = e.subject_id LEFT JOIN orders o ON e.subject_type = 'order' AND o.id = e.subject_id ORDER BY e.id DESC LIMIT 50
-- @ polymorphic-or
SELECT id FROM events WHERE (subject_type = 'order' AND subject_id = 77) OR (subject_type = 'product' AND subject_id IN (5, 6)) ORDER BY at DESC LIMIT 20
-- @ events-after
SELECT * FROM events WHERE id > 90000 AND action = 'share' ORDER BY id LIMIT 100
-- @ coupon-use
SELECT k.percent, count(*) FROM orders o JOIN coupons k ON k.code = o.coupon WHERE o.store_id = 3 GROUP BY 1
-- @ coupon-left-join
SELECT o.id, k.percent FROM orders o LEFT JOIN coupons k ON k.code = o.coupon ORDER BY o.created_at DESC LIMIT 20
-- @ duplicates
SELECT name, count(*) FROM customers GROUP BY name HAVING count(*) > 1
-- @ search-box
SELECT id FROM customers WHERE store_id = 3 AND (name LIKE '%abc%' OR email LIKE '%abc%') ORDER BY created_at DESC LIMIT 20
-- @ attribute-filter
SELECT count(*) FROM products WHERE category_id < 60 AND EXISTS (SELECT 1 FROM json_each(attributes, '$.tags') WHERE value LIKE 'a%')
-- @ nested-json
SELECT o.id, (SELECT json_group_array(json_object('sku', p.sku, 'n', l.quantity)) FROM order_lines l JOIN products p ON p.id = l.product_id WHERE l.order_id = o.id) FROM orders o WHERE store_id = 3 ORDER BY created_at DESC LIMIT 100
-- @ above-average
SELECT count(*) FROM products p WHERE price > (SELECT avg(price) FROM products WHERE category_id = p.category_id) AND category_id < 50
-- @ timeline
SELECT * FROM (SELECT created_at AS at, 'order' FROM orders WHERE customer_id = 'c-00772' UNION ALL SELECT created_at, 'signup' FROM customers WHERE id = 'c-00772') ORDER BY at DESC LIMIT 20
-- @ new-and-returning
WITH first AS (SELECT customer_id, min(created_at) AS at FROM orders GROUP BY 1) SELECT o.created_at = f.at, count(*) FROM orders o JOIN first f USING (customer_id) WHERE o.created_at >= '2024-12-01' GROUP BY 1
-- @ calendar
WITH RECURSIVE d(day) AS (SELECT '2024-11-01' UNION ALL SELECT date(day, '+1 day') FROM d WHERE day < '2024-11-30') SELECT day, count(o.id) FROM d LEFT JOIN orders o ON o.created_at >= day AND o.created_at < date(day, '+1 day') GROUP BY day
-- @ ship-batch
UPDATE orders SET status = 'shipped', shipped_at = created_at WHERE id IN (SELECT id FROM orders WHERE status = 'paid' AND store_id = 3 ORDER BY id LIMIT 10)
-- @ take-stock
UPDATE stock SET quantity = stock.quantity - l.quantity FROM order_lines l JOIN orders o ON o.id = l.order_id WHERE o.id = 777 AND stock.store_id = o.store_id AND stock.product_id = l.product_id
-- @ recompute-totals
UPDATE orders SET total = (SELECT sum(price * quantity) FROM order_lines WHERE order_id = orders.id) WHERE status = 'new'
-- @ prune-history
DELETE FROM events WHERE subject_type = 'order' AND subject_id < 50 AND at < 1720000000
